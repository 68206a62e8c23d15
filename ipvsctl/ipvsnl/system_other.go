//go:build !linux

package ipvsnl

import (
	"errors"
	"syscall"
)

func write(int, []byte) (int, error) { return 0, errors.ErrUnsupported }

func errnoName(errno syscall.Errno) string { return errno.Error() }

//go:build !linux

package peer

import (
	"errors"
	"syscall"
)

// bindTo works only on Linux.
func bindTo(syscall.RawConn, string) error { return errors.ErrUnsupported }

func (detour) send() error { return errors.ErrUnsupported }

func (*socket) current() bool { return false }

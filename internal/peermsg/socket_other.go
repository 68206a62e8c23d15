//go:build !linux

package peermsg

import (
	"errors"
	"syscall"
)

// bindTo works only on Linux.
func bindTo(syscall.RawConn, string) error { return errors.ErrUnsupported }

func (pendingBeacon) send() error { return errors.ErrUnsupported }

func (*socket) interfaceUnchanged() bool { return false }

func sharePort(syscall.RawConn, bool) error { return errors.ErrUnsupported }

func ignoreMulticast(syscall.RawConn) {}

func onLink(Datagram) bool { return false }

package netif

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/haldir-lb/haldir/internal/lists"
)

// ErrNoInterface is wrapped by errors about an interface that does not exist.
var ErrNoInterface = errors.New("no such interface")

// joined returns errors of one type as one, nil if there are none.
func joined[E error](list []E) error {
	return errors.Join(lists.Map(list, func(e E) error { return e })...)
}

// UnsupportedError means that the kernel lacks a feature. It matches
// errors.ErrUnsupported.
type UnsupportedError struct {
	Feature string
	Remedy  string
	Err     error // the error of the kernel; may be nil
}

func (e *UnsupportedError) Error() string {
	s := fmt.Sprintf("this kernel does not support %s (remedy: %s)", e.Feature, e.Remedy)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the error of the kernel.
func (e *UnsupportedError) Unwrap() error { return e.Err }

// Is makes the error match errors.ErrUnsupported.
func (e *UnsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// PrivilegeError means that this process lacks a privilege. It matches fs.ErrPermission.
type PrivilegeError struct {
	Err error // the error of the kernel
}

func (e *PrivilegeError) Error() string {
	return e.Err.Error() + " (needs root or the capability CAP_NET_ADMIN)"
}

// Unwrap returns the error of the kernel.
func (e *PrivilegeError) Unwrap() error { return e.Err }

// Is makes the error match fs.ErrPermission.
func (e *PrivilegeError) Is(target error) bool { return target == fs.ErrPermission }

// explain returns a PrivilegeError for EPERM. With netlink, EACCES has other meanings, such
// as disabled IPv6 on the interface.
func explain(err error) error {
	if _, known := errors.AsType[*PrivilegeError](err); errors.Is(err, syscall.EPERM) && !known {
		return &PrivilegeError{Err: err}
	}
	return err
}

// SysctlError means that the kernel lacks a sysctl, or refuses its value.
type SysctlError struct {
	Err error // the reasons, for one or more sysctls
}

func (e *SysctlError) Error() string { return e.Err.Error() }

// Unwrap returns the reasons.
func (e *SysctlError) Unwrap() error { return e.Err }

// unlessGone returns the error of a removal, or nil if the kernel reported a missing object with the number gone.
func unlessGone(err error, gone syscall.Errno) error {
	if errors.Is(err, gone) {
		return nil
	}
	return err
}

// describe adds what was being done to an error of the kernel, and explains it. It returns nil for nil.
func describe(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), explain(err))
}

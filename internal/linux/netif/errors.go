package netif

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// ErrNoInterface is wrapped by errors about an interface that does not exist.
var ErrNoInterface = errors.New("no such interface")

// Op is a kind of change, with the word for it in an error.
type Op string

// The changes that every object has. A virtual interface has more.
const (
	Adding   Op = "adding"
	Removing Op = "removing"
)

// ChangeError is a failure to change one address, virtual interface, route or rule.
type ChangeError struct {
	Op   Op
	What string // the object with its kind, such as "route default via 192.0.2.1"
	// Address is set if the object is an address. For a virtual interface, only Address.Interface is set.
	Address Address
	Err     error
}

// NewAddressError returns the ChangeError of an address.
func NewAddressError(address Address, op Op, err error) *ChangeError {
	return &ChangeError{
		Op:      op,
		What:    "address " + address.String(),
		Address: address,
		Err:     explain(err),
	}
}

func (e *ChangeError) Error() string { return fmt.Sprintf("%s %s: %v", e.Op, e.What, e.Err) }

// Unwrap returns the cause.
func (e *ChangeError) Unwrap() error { return e.Err }

// joinFailures returns failures as one error, nil if there are none.
func joinFailures(list []*ChangeError) error {
	errs := slicesx.Map(list, func(e *ChangeError) error { return e })
	return errors.Join(errs...)
}

// UnsupportedError means that the kernel lacks a feature. It matches
// errors.ErrUnsupported.
type UnsupportedError struct {
	Feature string
	Remedy  string
	Err     error // the error of the kernel; may be nil
}

func (e *UnsupportedError) Error() string {
	s := fmt.Sprintf("this kernel does not support %s%s", e.Feature, phrase.Remedy(e.Remedy))
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the error of the kernel.
func (e *UnsupportedError) Unwrap() error { return e.Err }

// Is makes the error match errors.ErrUnsupported.
func (e *UnsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// errPrivilege is the advice that is added to a kernel error if this process lacks a privilege.
var errPrivilege = errors.New("needs root or the capability CAP_NET_ADMIN")

// explain adds errPrivilege to EPERM. With netlink, EACCES has other meanings, such as disabled IPv6 on the interface.
func explain(err error) error {
	if errors.Is(err, syscall.EPERM) && !errors.Is(err, errPrivilege) {
		return fmt.Errorf("%w (%w)", err, errPrivilege)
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

// ignoreGone returns the error of a removal, or nil if the object was already missing. The parameter gone is the error
// number with which the kernel reports that.
func ignoreGone(err error, gone syscall.Errno) error {
	if errors.Is(err, gone) {
		return nil
	}
	return err
}

// describe prefixes a kernel error with the action that failed, and adds the advice from explain. It returns nil for
// nil.
func describe(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), explain(err))
}

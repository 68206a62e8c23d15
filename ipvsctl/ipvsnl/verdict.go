package ipvsnl

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// explainOp translates the kernel's error for an operation. The meaning of a number depends on the command. The
// argument familyGone is true if the netlink family has disappeared in the meantime.
func explainOp(op *ipvsctl.Op, err error, familyGone bool) error {
	switch errnoOf(err) {
	case syscall.EEXIST:
		return newKernelError(ipvsctl.ErrExist, err, "")
	case syscall.ESRCH:
		return newKernelError(ipvsctl.ErrNoService, err, "")
	case syscall.ENOENT:
		switch {
		case familyGone:
			return explainCommon(err)
		case op.Kind.OnDest():
			return newKernelError(ipvsctl.ErrNoDest, err, "")
		}
		return newKernelError(ipvsctl.ErrNoModule, err, missingModule(&op.Service))
	case syscall.ERANGE:
		values := fmt.Sprintf("weight %d, thresholds %d and %d", op.Dest.Weight, op.Dest.Upper, op.Dest.Lower)
		return newKernelError(ipvsctl.ErrRange, err, values)
	case syscall.EINVAL:
		return newKernelError(ipvsctl.ErrInvalid, err, invalidReason(op))
	case syscall.EAFNOSUPPORT:
		return newKernelError(ipvsctl.ErrInvalid, err, "this kernel does not balance this address family")
	}
	return explainCommon(err)
}

// explainCommon translates the errors that every command may return.
func explainCommon(err error) error {
	switch errnoOf(err) {
	case syscall.ENOENT:
		return newKernelError(ipvsctl.ErrUnavailable, err, "the module ip_vs was unloaded")
	case syscall.ENOPROTOOPT:
		return newKernelError(ipvsctl.ErrUnavailable, err, "the module is being unloaded")
	case syscall.EPERM:
		return newKernelError(syscall.EPERM, err, "even reading requires CAP_NET_ADMIN in the initial user namespace, "+
			"which root in an unprivileged container does not have")
	}
	return err
}

// explain translates err like explainCommon, and prefixes it with doing, which describes the action that failed. It
// returns nil if err is nil.
func explain(doing string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", doing, explainCommon(err))
}

// errnoOf returns the error number in a verdict of the kernel, and zero for any other error.
func errnoOf(err error) (errno syscall.Errno) {
	if op, ok := isVerdict(err); ok {
		errno, _ = errors.AsType[syscall.Errno](op.Err)
	}
	return errno
}

// kernelError is an error of the kernel with its meaning. It does not use the standard text of the error number,
// which is misleading: "no such file" for a missing scheduler.
type kernelError struct {
	meaning error // the error that callers test for, such as ipvsctl.ErrExist
	cause   error // the kernel's verdict
	text    string
}

func (e *kernelError) Error() string   { return e.text }
func (e *kernelError) Unwrap() []error { return []error{e.meaning, e.cause} }

// newKernelError combines a verdict of the kernel with its meaning. The detail may be empty.
func newKernelError(meaning, cause error, detail string) error {
	errno := errnoOf(cause)
	text := fmt.Sprintf("%v (%s)", meaning, unix.ErrnoName(errno))
	if detail != "" {
		text += ": " + detail
	}
	if op, ok := isVerdict(cause); ok && op.Message != "" {
		text += ": kernel message: " + op.Message
	}
	return &kernelError{meaning: meaning, cause: cause, text: text}
}

// missingModule names the modules that a service needs. The kernel does not report which of them is missing.
func missingModule(s *ipvsctl.Service) string {
	text := fmt.Sprintf("scheduler %q (module ip_vs_%s)", s.Scheduler, s.Scheduler)
	if s.Engine != "" {
		text += fmt.Sprintf(" or persistence engine %q (module ip_vs_pe_%s)", s.Engine, s.Engine)
	}
	return text
}

// invalidReason returns the likely reason for EINVAL, if it can be derived from the operation.
func invalidReason(op *ipvsctl.Op) string {
	if !op.Kind.OnDest() {
		return ""
	}
	service := op.Service.Key.AddressFamily()
	dest := ipvsctl.FamilyOf(op.Dest.Key.Address)
	switch {
	case service != dest:
		return fmt.Sprintf("an %v destination in an %v service requires forwarding method tun, "+
			"and no running sync daemon",
			dest, service)
	case op.Dest.Tunnel.Type == ipvsctl.GUE && op.Dest.Tunnel.Port == 0:
		return "tunnel type gue needs a port"
	}
	return fmt.Sprintf("address %v must be unicast", op.Dest.Key.Address)
}

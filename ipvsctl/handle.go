package ipvsctl

import (
	"context"
	"errors"
)

// Handle accesses the IPVS table of one network namespace. It is safe for concurrent use.
type Handle interface {
	// Read returns the whole table, sorted. An empty table is not an error.
	Read(ctx context.Context) (LiveTable, error)

	// ReadServices returns the services with the given keys, sorted. It skips services that do not exist.
	ReadServices(ctx context.Context, keys []ServiceKey) (LiveTable, error)

	// Apply executes the operations in order, and continues after a failure. It returns nil if all operations have
	// succeeded. Otherwise it returns one entry for each operation, with nil for a success. The errors wrap this
	// package's error values.
	Apply(ctx context.Context, ops []Op) []error

	// Close releases the handle. It does not change the table.
	Close() error
}

// The errors of a Handle. Its methods wrap these errors, so that callers can test for them with errors.Is.
var (
	// ErrUnavailable: the kernel has no IPVS, or its module is not loaded.
	ErrUnavailable = errors.New("ipvs is not available in this kernel")
	// ErrExist: the object to add exists already.
	ErrExist = errors.New("exists already")
	// ErrNoService: the service of the operation does not exist.
	ErrNoService = errors.New("no such service")
	// ErrNoDest: the service exists, but the destination does not.
	ErrNoDest = errors.New("no such destination")
	// ErrNoModule: the kernel has no scheduler or persistence engine with this name, and no module
	// for it.
	ErrNoModule = errors.New("no such scheduler or persistence engine")
	// ErrNoTunnel: the kernel does not know a destination's encapsulation, and has ignored it.
	ErrNoTunnel = errors.New("this kernel does not support the tunnel type or its checksum")
	// ErrInvalid: the kernel rejects the combination of values.
	ErrInvalid = errors.New("rejected as invalid")
	// ErrRange: a weight or a threshold is out of range.
	ErrRange = errors.New("value out of range")
	// ErrOutcomeUnknown: the operation was sent, but the kernel's answer was lost. Read the table
	// to find out whether it was executed.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrNotTaken: the kernel reported success, but the table does not show the change.
	ErrNotTaken = errors.New("the kernel reported success, but has not applied it")
)

//go:build !linux

package healthcheck

import (
	"errors"
	"fmt"
	"time"
)

// connector exists only on Linux. On other systems every check has a goroutine.
type connector struct{}

func connectLimit() int { return 0 }

func connectorCanCheck(Target) bool { return false }

func newConnector() (*connector, error) { return nil, errors.ErrUnsupported }

func (*connector) close()                               {}
func (*connector) begin(time.Time, *entry) error        { return errors.ErrUnsupported }
func (*connector) end(*entry)                           {}
func (*connector) each(func(*entry, time.Time, Result)) {}
func (*connector) wake()                                {}
func (*connector) ready() <-chan struct{}               { return nil }
func (*connector) woken()                               {}

func resetOnClose(uintptr) error {
	return fmt.Errorf("resetting a connection: %w", errors.ErrUnsupported)
}

func neverComplete(socket uintptr) error { return resetOnClose(socket) }

func markSocket(uintptr, uint32) error {
	return fmt.Errorf("%w: marking its packets: %w", errCannotCheck, errors.ErrUnsupported)
}

func bindSocket(uintptr, string) error {
	return fmt.Errorf("%w: choosing its source: %w", errCannotCheck, errors.ErrUnsupported)
}

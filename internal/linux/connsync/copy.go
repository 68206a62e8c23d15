package connsync

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// MaxEntries is the largest table that is copied whole. The time that the kernel needs to list a table grows with the
// square of its size.
const MaxEntries = 200_000

// ErrTooLarge means that a copy has stopped after MaxEntries.
var ErrTooLarge = fmt.Errorf("the table has more than %d entries", MaxEntries)

// Copy is a request to send entries of the connection table.
type Copy struct {
	Daemon ipvsctl.SyncDaemon // has the interface, the group and the ID
	// ToSelf sends the entries to the backup daemon of this host, instead of the other hosts. The kernel then assigns
	// those that have no real server to the servers that it has by now.
	ToSelf bool
	// Select returns the service of an entry, and whether the entry is sent.
	Select func(ipvsctl.Connection) (Service, bool)
}

// Revived reports whether an entry is established although its client has closed the connection after the time since.
// All of the connection's packets must have come to this host from then on, or the client may have used its port again
// unnoticed. It's safe for concurrent use.
type Revived func(c ipvsctl.Connection, since time.Time) bool

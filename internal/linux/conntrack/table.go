// Package conntrack reports whether the kernel's table of tracked connections is full.
package conntrack

import (
	"fmt"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// The kernel parameters that show the size of the table.
const (
	CountPath = "net/netfilter/nf_conntrack_count"
	LimitPath = "net/netfilter/nf_conntrack_max"
)

// Table is the size of the table. A limit of zero means that there is none.
type Table struct{ Count, Limit int }

// Read reads the size of the table. The result is zero if the kernel tracks no connections, or cannot be read.
func Read() Table {
	number := func(path string) int {
		text, _ := netif.ReadSysctl(path)
		n, _ := strconv.Atoi(text)
		return n
	}
	return Table{Count: number(CountPath), Limit: number(LimitPath)}
}

// Full returns an error with a remedy if the table is full. The kernel then drops the first packets of connections.
// The last percent counts as full, because entries expire all the time.
func (t Table) Full() error {
	threshold := t.Limit - t.Limit/100
	if t.Limit == 0 || t.Count < threshold {
		return nil
	}
	return fmt.Errorf("the conntrack table of this node is full (remedy: %s)", RaiseLimit(4*t.Limit))
}

// RaiseLimit returns the remedy that sets the size of the table.
func RaiseLimit(limit int) string {
	return fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d "+
		"# and set it in /etc/sysctl.d, with nf_conntrack in /etc/modules-load.d", limit)
}

// Package conntrack reports how full the kernel's table of tracked connections is.
package conntrack

import (
	"fmt"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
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
	return fmt.Errorf("the conntrack table of this node is full%s", phrase.Remedy(t.Remedy()))
}

// warnedPercent is the share of its limit from which the table is nearly full.
const warnedPercent = 80

// NearlyFull is like Full for a table that still has some room.
func (t Table) NearlyFull() error {
	if t.Limit <= 0 || 100*int64(t.Count) < warnedPercent*int64(t.Limit) {
		return nil
	}
	return fmt.Errorf("the conntrack table of this node has reached %d %% of its %d entries, "+
		"beyond which the kernel drops new connections%s", warnedPercent, t.Limit, phrase.Remedy(t.Remedy()))
}

// Remedy returns the commands that make the table four times as large, now and at each boot. The parameters exist at a
// boot only if the module is loaded first. In a container with its own network, they are read-only.
func (t Table) Remedy() string {
	const file = "/etc/sysctl.d/haldir-conntrack.conf"
	const usualBuckets = 65536
	buckets := max(t.Limit, usualBuckets)
	return fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d net.netfilter.nf_conntrack_buckets=%d > %s && "+
		"echo nf_conntrack > /etc/modules-load.d/haldir-conntrack.conf # on the host, not in a container",
		4*t.Limit, buckets, file)
}

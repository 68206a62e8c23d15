package desired

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// FailedDest is a real server that gets no new connections because it failed its health checks, in a pool that drains
// such servers or can panic. It stays listed until it recovers or a panic uses it, so that its drain doesn't start
// again and a panic knows that it has had no clients.
type FailedDest struct {
	Service ipvsctl.ServiceKey `json:"service"`
	Dest    ipvsctl.DestKey    `json:"dest"`
	// CutAt is the deadline at which the server leaves the IPVS table, cutting any remaining connections. It's zero
	// unless on_failure is "drain".
	CutAt time.Time `json:"cut_at"`
}

func (f FailedDest) compare(other FailedDest) int {
	return cmp.Or(f.Service.Compare(other.Service), f.Dest.Compare(other.Dest))
}

// FailedDests is a list of failed real servers, sorted by service and then by server for binary search.
type FailedDests []FailedDest

// cutAt returns the end of a server's drain, or zero if it has none, and whether the server is listed.
func (all FailedDests) cutAt(service ipvsctl.ServiceKey, dest ipvsctl.DestKey) (end time.Time, listed bool) {
	i, found := slices.BinarySearchFunc(all, FailedDest{Service: service, Dest: dest}, FailedDest.compare)
	if !found {
		return time.Time{}, false
	}
	return all[i].CutAt, true
}

// failedDests returns the real servers in a pool that belong in FailedDests.
func failedDests(s *config.Service, listen netip.AddrPort, pool Pool) (failed []FailedDest) {
	for i, entry := range pool.Entries {
		if entry.KeptOut || !entry.CutAt.IsZero() {
			dest := FailedDest{Service: ServiceKey(*s, listen), Dest: DestKey(s.Real[i], listen), CutAt: entry.CutAt}
			failed = append(failed, dest)
		}
	}
	return failed
}

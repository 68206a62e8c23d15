package desired

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// FailedDest is a real server that's draining because it failed its health checks, with on_failure = "drain". It stays
// listed past its deadline until it recovers, so that the drain doesn't start again.
type FailedDest struct {
	Service ipvsctl.ServiceKey `json:"service"`
	Dest    ipvsctl.DestKey    `json:"dest"`
	// CutAt is the deadline at which the server leaves the IPVS table, cutting any remaining connections.
	CutAt time.Time `json:"cut_at"`
}

func (f FailedDest) compare(other FailedDest) int {
	return cmp.Or(f.Service.Compare(other.Service), f.Dest.Compare(other.Dest))
}

// FailedDests is a list of failed real servers, sorted by service and then by server for binary search.
type FailedDests []FailedDest

// cutAt returns the end of a server's drain, or zero if the server is not listed.
func (all FailedDests) cutAt(service ipvsctl.ServiceKey, dest ipvsctl.DestKey) time.Time {
	i, found := slices.BinarySearchFunc(all, FailedDest{Service: service, Dest: dest}, FailedDest.compare)
	if !found {
		return time.Time{}
	}
	return all[i].CutAt
}

// failedDests returns the real servers in a pool that are draining after a failure, or have finished doing so.
func failedDests(s *config.Service, listen netip.AddrPort, pool Pool) (failed []FailedDest) {
	for i, entry := range pool.Entries {
		if !entry.CutAt.IsZero() {
			dest := FailedDest{Service: ServiceKey(*s, listen), Dest: DestKey(s.Real[i], listen), CutAt: entry.CutAt}
			failed = append(failed, dest)
		}
	}
	return failed
}

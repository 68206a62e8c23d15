package desired

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// FailedDest is a real server that drains because it has failed. It stays listed after its time is over, until it
// recovers, so that its drain does not begin again.
type FailedDest struct {
	Service ipvsctl.ServiceKey `json:"service"`
	Dest    ipvsctl.DestKey    `json:"dest"`
	CutAt   time.Time          `json:"cut_at"`
}

func (f FailedDest) compare(other FailedDest) int {
	return cmp.Or(f.Service.Compare(other.Service), f.Dest.Compare(other.Dest))
}

// FailedDests is sorted by service and server.
type FailedDests []FailedDest

// cutAt returns the end of a server's drain, or zero if the server is not listed.
func (all FailedDests) cutAt(service ipvsctl.ServiceKey, dest ipvsctl.DestKey) time.Time {
	i, found := slices.BinarySearchFunc(all, FailedDest{Service: service, Dest: dest}, FailedDest.compare)
	if !found {
		return time.Time{}
	}
	return all[i].CutAt
}

// failedDests returns the servers of a pool that drain after a failure, or have drained.
func failedDests(s *config.Service, listen netip.AddrPort, pool Pool) (failed []FailedDest) {
	for i, entry := range pool.Entries {
		if !entry.CutAt.IsZero() {
			dest := FailedDest{Service: ServiceKey(*s, listen), Dest: DestKey(s.Real[i], listen), CutAt: entry.CutAt}
			failed = append(failed, dest)
		}
	}
	return failed
}

package status

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// Some switches return the announcements of a master to it.
func TestOwnVirtualMACAddressIsNoRival(t *testing.T) {
	const own = "00:00:5e:00:01:33"
	isRival := map[string]bool{own: false, "02:00:00:00:00:99": true}
	for claimant, rival := range isRival {
		v := healthyView()
		r := v.Status().Routers[0]
		r.VirtualMAC = &api.VirtualMAC{MAC: own}
		r.Addresses[0].ClaimedBy = claimant
		r.Addresses[0].Claimed = new(api.MillisecondsOf(time.Millisecond))
		problems := ""
		addf := func(format string, _ ...any) { problems += format }
		v.routerProblems(addf, r)
		reported := strings.Contains(problems, "also claims")
		if reported != rival {
			t.Errorf("a claim by %s: problems %q", claimant, problems)
		}
	}
}

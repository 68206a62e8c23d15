package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestVIPTestIsHurriedOnlyWhileACommandAsks(t *testing.T) {
	const asked, other = "dr 192.0.2.100:80 to 192.0.2.11:80", "dr 192.0.2.100:80 to 192.0.2.12:80"
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		n.sendPool(healthcheck.Up)
		n.sendVerdict(other, healthcheck.Up)
		longest := make(map[string]time.Duration) // the longest interval of each target
		readTargetsAfter := func(pause time.Duration) {
			settle(pause)
			for len(n.targets) > 0 {
				for _, target := range (<-n.targets).Targets {
					longest[target.ID] = max(target.Every, target.EveryDown, target.EverySteady)
				}
			}
		}
		readTargetsAfter(election)

		_, err := n.director.backend.Members(t.Context(), api.MembersRequest{Addresses: []string{"192.0.2.11"}})
		testenv.Must(t, err)
		readTargetsAfter(time.Millisecond)
		if longest[asked] != time.Second || longest[other] != time.Minute {
			t.Errorf("intervals %v, want a second only for %s", longest, asked)
		}
		readTargetsAfter(2 * hurryLasts)
		if longest[asked] != time.Minute {
			t.Errorf("the interval stays at %v", longest[asked])
		}
	})
}

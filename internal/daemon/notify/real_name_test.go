package notify

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestNotificationsHaveTheNameOfARealServer(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Real[0].Name = "rs1"
	events := realEvents(&c.Services[0], desired.Compute(desired.Inputs{Config: c}).Pools, desired.NewProbes(c), nil)
	e, _ := slicesx.Find(events, func(e Event) bool { return e.Subject.Real == "192.0.2.11" })
	body := e.body()
	if body.Real != "192.0.2.11" || body.RealName != "rs1" || !strings.Contains(body.Text, "rs1 (192.0.2.11)") {
		t.Errorf("body %+v, want the name and the address", body)
	}
	if got := e.environment(); !slices.Contains(got, "HALDIR_REAL_NAME=rs1") {
		t.Errorf("environment %q, want the name", got)
	}
}

package doctor

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOneClientCountsOnlyAtAPlainTrackedPortBesideAWebsite(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]struct {
		check, other string
		want         bool
	}{
		"beside a website":  {"8404", "0.0.0.0:443", true},
		"beside a database": {"8404", "0.0.0.0:5432", false},
		"an HTTP monitor":   {`8404, type = "http"`, "0.0.0.0:443", false},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, "80", c.check, 1))
			w.listenInOneFamily("0.0.0.0:8404")
			w.listenInOneFamily(c.other)
			l := w.inspect().Listening[w.cfg.VRRP[0].Name]
			if len(l.All) != 2 || (len(l.Tracked) > 0) != c.want {
				t.Errorf("got %+v", l)
			}
		})
	}
}

func TestOnlyAPortThatLeavesTheHostCountsAsPublished(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]string{
		"dnat ip to 192.0.2.77": "does not cover a published port, and NAT passes port 80 on to 192.0.2.77",
		"redirect":              "a server listened on 192.0.2.100:80",
	}
	for action, want := range tests {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			proxy("", "0.0.0.0:80")(w)
			rule := "tcp dport 80 " + action
			w.nft("table inet nat { chain c { type nat hook prerouting priority -100; " + rule + "; }; }")
			if got := w.inspect().ClientPorts; len(got) != 1 || !strings.Contains(got[0].What, want) {
				t.Errorf("got %+v, want %q", got, want)
			}
		})
	}
}

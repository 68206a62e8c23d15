package pairverdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestRefusedCertificateIsNotBlamedOnAStoppedService(t *testing.T) {
	web, other := trackers[3], trackers[2]
	tests := map[string]struct {
		down []string
		want string
	}{
		"only the certificate":       {[]string{web.Name()}, "fix the TLS certificate that the tracker refuses on lvs2"},
		"another service is stopped": {[]string{web.Name(), other.Name()}, "start or fix the service"},
	}
	for name, test := range tests {
		f := healthyFacts()
		f.Nodes[1].BadCertificates = []string{web.Target()}
		f.Routers[0].Members[1].Lack = serversDown(test.down...)
		if got := Judge(f).Remedy; !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: the remedy is %q, want %q", name, got, test.want)
		}
	}
}

func TestTrackerStateBecomesASentence(t *testing.T) {
	f := healthyFacts()
	drain := trackers[1].Name()
	f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Tracker, drain).Described(drain + " is down")
	v := Judge(f)
	if !strings.HasSuffix(v.Text, drain+" is down on lvs2.") || !strings.Contains(v.Remedy, drain+" is down there") {
		t.Errorf("%s Remedy: %s", v.Text, v.Remedy)
	}
}

func TestVerdictNamesTheRoutersOfItsCause(t *testing.T) {
	f := healthyFacts()
	if got := Judge(f).Routers; got != nil {
		t.Errorf("a healthy pair blames %q", got)
	}
	broken := f.Routers[0]
	broken.Name = "db"
	broken.Members = slices.Clone(broken.Members)
	broken.Members[0].Outage = "clients fail"
	f.Routers[0].Members[1].Lack = serversDown("proxy") // less grave
	f.Routers = append(f.Routers, broken)
	if got := Judge(f).Routers; !slices.Equal(got, []string{"db"}) {
		t.Errorf("the verdict blames %q, want db", got)
	}
}

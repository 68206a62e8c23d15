package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	thirdServer = "[[service.real]]\naddress = \"192.0.2.13\"\n"
	thirdCheck  = "tcp 192.0.2.13:80"
	thirdAtVIP  = "dr 192.0.2.100:80 to 192.0.2.13:80"
)

// wantServing compares the last octets of the real servers that have a weight in the master's kernel.
func (p *pairOfNodes) wantServing(when string, want ...byte) {
	p.Helper()
	settle(2 * time.Second)
	live, err := p.nodes["lvs1"].host.Table(p.Context())
	testenv.Must(p, err)
	var got []byte
	for _, dest := range live[0].Dests {
		if dest.Weight > 0 {
			got = append(got, dest.Key.Address.As4()[3])
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		p.Errorf("%s: the servers %v get clients, want %v", when, got, want)
	}
}

// testThirdAtVIP sends the master a result of the third server's test at the VIP.
func (p *pairOfNodes) testThirdAtVIP(v healthcheck.Verdict) {
	v.ID = thirdAtVIP
	v.Checked = time.Now()
	testenv.Must(p, p.nodes["lvs1"].atChecker.Send(checker.KindVerdict, v.ID, v))
	synctest.Wait()
}

func TestNewServerWaitsForItsTestAtTheVIP(t *testing.T) {
	passed := healthcheck.Verdict{Status: healthcheck.Up}
	cannotTell := healthcheck.Verdict{Status: healthcheck.Unknown}
	failedOnce := healthcheck.Verdict{Status: healthcheck.Unknown, Reason: healthcheck.ReasonVIP, Falling: 1}
	silent := healthcheck.Verdict{Status: healthcheck.Unknown, Reason: healthcheck.ReasonUnreachable}
	for name, result := range map[string]healthcheck.Verdict{"passes": passed, "can't tell": cannotTell} {
		withServers(t, name, func(_ *testing.T, p *pairOfNodes) {
			p.wantServing("after the start, without any test", 11, 12)
			p.reloadTo(configText(51, 1)+thirdServer, api.ReconfigureRequest{})
			p.nodes["lvs1"].sendVerdict(thirdCheck, healthcheck.Up)
			p.wantServing("before the test", 11, 12)
			p.testThirdAtVIP(failedOnce)
			p.wantServing("after one failure", 11, 12)
			p.testThirdAtVIP(result)
			p.wantServing("after the test", 11, 12, 13)
		})
	}
	withServers(t, "boots after its first test", func(t *testing.T, p *pairOfNodes) {
		p.reloadTo(configText(51, 1)+thirdServer, api.ReconfigureRequest{})
		p.testThirdAtVIP(silent)
		settle(time.Minute)
		one := p.nodes["lvs1"]
		one.sendVerdict(thirdCheck, healthcheck.Up)
		p.wantServing("before the second test", 11, 12)
		one.onLoop(func() {
			if _, hurried := one.director.checker.hurried[thirdAtVIP]; !hurried {
				t.Error("the test isn't repeated early")
			}
		})
		p.testThirdAtVIP(silent)
		p.wantServing("if it ignores the test although it's up", 11, 12, 13)
	})
	withServers(t, "replaces all servers", func(_ *testing.T, p *pairOfNodes) {
		replaced := strings.NewReplacer("192.0.2.11", "192.0.2.13", "192.0.2.12", "192.0.2.14")
		p.reloadTo(replaced.Replace(configText(51, 1)), api.ReconfigureRequest{})
		one := p.nodes["lvs1"]
		one.sendVerdict(thirdCheck, healthcheck.Up)
		p.wantServing("while no other server can serve", 13)
		one.sendVerdict("dr 192.0.2.100:80 to 192.0.2.14:80", healthcheck.Up)
		one.sendVerdict("tcp 192.0.2.14:80", healthcheck.Up)
		p.wantServing("once another server has passed", 13, 14)
	})
}

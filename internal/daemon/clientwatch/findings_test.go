package clientwatch

import (
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestServesNeedsEvidence(t *testing.T) {
	const test = "dr 192.0.2.100:80 to 192.0.2.11:80"
	tested := func(reason healthcheck.Reason, ago time.Duration) func(*Inputs) {
		return func(in *Inputs) {
			in.Health[test] = healthcheck.Verdict{
				Status:  healthcheck.Up,
				Reason:  reason,
				Checked: epoch.Add(-ago),
			}
		}
	}
	seen := func(s Service) func(*Inputs) {
		return func(in *Inputs) {
			s.Suspects = []netip.Addr{servers[0].Address}
			key := desired.ServiceKey(in.Config.Services[0], vip)
			in.Report.Services = map[ipvsctl.ServiceKey]Service{key: s}
		}
	}
	traffic := func(o Outcome) func(*Inputs) { return seen(Service{Outcome: o}) }
	certain := func(o Outcome) func(*Inputs) { return seen(Service{Outcome: o, Outage: true}) }
	questioned := func(ago time.Duration) func(*Inputs) {
		return seen(Service{Questioned: epoch.Add(-ago)})
	}
	dropped := func(in *Inputs) {
		closed := doctor.ClientPort{
			Router:  "edge",
			Service: "web",
			Listen:  vip,
			State:   doctor.Closed,
			What:    "the firewall drops it",
			Remedy:  "open it",
		}
		before := withTimes(epoch.Add(-time.Minute), nil, []doctor.ClientPort{closed})
		stillClosed := withTimes(epoch, before, []doctor.ClientPort{closed})
		in.Report.ClientPorts = confirmed(stillClosed)
	}
	nat := func(in *Inputs) { in.Config.Services[0].Forward = "nat" }
	untested := func(in *Inputs) { in.Ports = map[string]doctor.Ports{"edge": {MayNeedConntrack: true}} }
	udp := func(in *Inputs) { in.Config.Services[0].Protocol = "udp" }
	passes := tested(healthcheck.ReasonConnected, time.Second)
	falling := func(in *Inputs) {
		verdict := in.Health[test]
		verdict.Falling = 1
		in.Health[test] = verdict
	}
	type changes = []func(*Inputs)
	tests := map[string]struct {
		changes changes
		want    string // a part of the outage with its remedy, the doubt or the proof
		serves  bool
	}{
		"only checks pass": {
			want: "no test at the VIP has returned a result",
		},
		"a test passes": {
			changes: changes{passes},
			want:    "passed a test",
			serves:  true,
		},
		"the test has no reply": {
			changes: changes{tested("", time.Second)},
			want:    "no test at the VIP",
		},
		"the test is old": {
			changes: changes{tested(healthcheck.ReasonConnected, time.Hour)},
			want:    "no test at the VIP",
		},
		"the test just failed": {
			changes: changes{passes, falling},
			want:    "no test at the VIP",
		},
		"UDP by DR": {
			changes: changes{udp, passes},
			want:    `via = "vip"`,
		},
		"NAT without clients": {
			changes: changes{nat, passes},
			want:    "only a real client can test the return path",
		},
		"NAT with a client": {
			changes: changes{nat, traffic(Outcome{Completed: epoch})},
			want:    "a client of web at 192.0.2.100:80 got an answer",
			serves:  true,
		},
		"NAT an hour ago": {
			changes: changes{nat, traffic(Outcome{Completed: epoch.Add(-time.Hour)})},
			want:    "no connection was seen to complete recently",
		},
		"NAT without a route": {
			changes: changes{nat, certain(Outcome{Failed: 5})},
			want:    "run haldir doctor on 192.0.2.11; probably the route back",
		},
		"NAT behind an untested firewall": {
			changes: changes{nat, untested, certain(Outcome{Failed: 5})},
			want:    conntrackRemedy + "run haldir doctor on 192.0.2.11",
		},
		"refusals behind an untested firewall": {
			changes: changes{nat, untested, certain(Outcome{Failed: 5, Symptom: Refused})},
			want:    "do not complete start the service",
		},
		"NAT with refusals": {
			changes: changes{nat, certain(Outcome{Failed: 5, Symptom: Refused})},
			want:    "start the service on 192.0.2.11",
		},
		"two readings": {
			changes: changes{passes, traffic(Outcome{Failed: 5, Symptom: OnlyNew})},
			want:    "get answers: some do not",
		},
		"full": {
			changes: changes{passes, certain(Outcome{Full: true})},
			want:    "have reached their upper limit raise the upper setting",
		},
		"full, but in use": {
			changes: changes{passes, traffic(Outcome{Full: true, Completed: epoch})},
			want:    "there is no room for new connections",
		},
		"resets after the test": {
			changes: changes{passes, questioned(0)},
			want:    "the latest connections were reset",
		},
		"a test after resets": {
			changes: changes{passes, questioned(time.Minute)},
			want:    "passed a test",
			serves:  true,
		},
		"clients refute a test": {
			changes: changes{passes, certain(Outcome{Failed: 5})},
			want:    "connections to web at 192.0.2.100:80 do not complete",
		},
		"a firewall": {
			changes: changes{passes, dropped},
			want:    "the firewall drops it open it",
		},
		"clients pass it": {
			changes: changes{dropped, traffic(Outcome{Completed: epoch})},
			want:    "got an answer",
			serves:  true,
		},
	}
	for name, c := range tests {
		up := healthcheck.Verdict{Status: healthcheck.Up}
		in := Inputs{
			Now:    epoch,
			Config: configtest.Pair("lvs1"),
			Roles:  map[string]desired.Role{"edge": {State: vrrp.Master}},
			Health: map[string]healthcheck.Verdict{configtest.Web1: up, configtest.Web2: up},
		}
		for _, change := range c.changes {
			change(&in)
		}
		in.Probes = desired.NewProbes(in.Config)
		state := desired.Compute(desired.Inputs{Config: in.Config, Roles: in.Roles, Health: in.Health})
		in.Pools = state.Pools
		got := in.Findings()["edge"]
		said := strings.Join([]string{got.Outage, got.Remedy, got.Doubt, got.Proof}, " ")
		if got.Serves() != c.serves || !strings.Contains(said, c.want) {
			t.Errorf("%s: %+v, want %q", name, got, c.want)
		}
		in.Roles["edge"] = desired.Role{State: vrrp.Backup}
		if len(in.Findings()) > 0 || len(in.Listeners()) > 0 {
			t.Errorf("%s: a backup has findings or listeners", name)
		}
	}
}

func TestCompletedOmitsFailingAndIdleListeners(t *testing.T) {
	working := ipvsctl.ServiceKey{FWMark: 1}
	report := Report{Services: map[ipvsctl.ServiceKey]Service{
		working:     {Outcome: Outcome{Completed: epoch}},
		{FWMark: 2}: {Outcome: Outcome{Completed: epoch, Failed: minFailures}},
		{FWMark: 3}: {},
	}}
	want := map[ipvsctl.ServiceKey]time.Time{working: epoch}
	if got := report.Completed(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestServerGetsTimeToBindANewAddress(t *testing.T) {
	closed := []doctor.ClientPort{{State: doctor.Closed, What: "nothing listens"}}
	first := withTimes(epoch, nil, closed)
	if got := confirmed(first)[0]; got.State != doctor.Doubtful {
		t.Errorf("at first: %+v", got)
	}
	next := withTimes(epoch.Add(inspectEvery), first, closed)
	got := confirmed(next)[0]
	if got.ClientPort != closed[0] {
		t.Errorf("at the next inspection: %+v", got)
	}
}

package anycast

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	block = "[[anycast]]\nname = 'edge'\naddresses = ['203.0.113.10']\ntrack = [{ process = 'bird' }]\n"
	web   = "[[service]]\nname = 'web'\nlisten = ['203.0.113.10:80']\ncheck = { type = 'tcp' }\n" +
		"real = [{ address = '192.0.2.11' }, { address = '192.0.2.12' }]\n"
	other = "[[anycast]]\nname = 'other'\naddresses = ['203.0.113.99']\n"

	rs1, rs2 = "tcp 192.0.2.11:80", "tcp 192.0.2.12:80"
	linger   = 5 * time.Second
)

var vip = netip.MustParseAddr("203.0.113.10")

// machine runs the state machine together with the desired state, as the director does.
type machine struct {
	*testing.T
	Step
	view  nodeview.View
	in    Inputs
	state desired.State
	lack  string
}

func newMachine(t *testing.T, text string) *machine {
	m := &machine{T: t, view: nodeview.View{Now: time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)}}
	m.in = Inputs{
		Applied: true,
		Lack:    func(config.Anycast) (what string, known bool) { return m.lack, true },
	}
	m.in.Trackers.Health = make(map[string]healthcheck.Verdict)
	m.load(text)
	return m
}

// offering returns a machine that offers its address.
func offering(t *testing.T, text string) *machine {
	m := newMachine(t, text)
	m.setHealth(healthcheck.Up, m.birdTarget(), rs1, rs2)
	m.want(api.AnycastOffered, "", "address", "route", "service")
	return m
}

func (m *machine) load(text string) {
	path := filepath.Join(m.TempDir(), "haldir.toml")
	testenv.Must(m, os.WriteFile(path, []byte(text), 0o600))
	c, err := load.Files(path, load.Options{Node: "lvs1"})
	testenv.Must(m, err)
	m.view.Index = nodeview.NewIndex(c)
	m.in.Probes = desired.NewProbes(c)
}

func (m *machine) birdTarget() string { return m.view.Config.Anycast[0].Track[0].Target() }

func (m *machine) setHealth(status healthcheck.Status, targets ...string) {
	for _, id := range targets {
		m.in.Trackers.Health[id] = healthcheck.Verdict{ID: id, Status: status}
	}
}

func (m *machine) compute() {
	m.state = desired.Compute(desired.Inputs{
		Config:  m.view.Config,
		Roles:   map[string]desired.Role{"edge": m.Role("edge", m.view.Stopping)},
		Health:  m.in.Trackers.Health,
		Probes:  m.in.Probes,
		Anycast: m.Addresses,
		Now:     m.view.Now,
	})
	m.view.Pools = m.state.Pools
	m.in.Trackers.Pools = m.state.Pools
}

// want advances the machine. It checks the state of the block "edge", a part of its reason, and what the host has for
// its address.
func (m *machine) want(state api.AnycastState, why string, onHost ...string) {
	m.Helper()
	m.compute()
	m.Step = m.Advance(m.view, m.in)
	m.compute()
	var has []string
	isVIP := func(a netif.Address) bool { return a.Prefix.Addr() == vip }
	if slices.ContainsFunc(m.state.Addresses, isVIP) {
		has = append(has, "address")
	}
	if slices.Contains(m.state.Routing.Routes, netif.LocalRoute(vip)) {
		has = append(has, "route")
	}
	if len(m.state.Table) > 0 || len(m.state.Untouched) > 0 {
		has = append(has, "service")
	}
	got := m.Blocks["edge"]
	rightReason := strings.Contains(got.Why, why)
	if why == "" {
		rightReason = got.Why == ""
	}
	if got.State != state || !rightReason || !slices.Equal(has, onHost) {
		m.Fatalf("got %+v with %q, want %s because of %q with %q", got, has, state, why, onHost)
	}
}

func TestNothingIsOfferedBeforeItWasChecked(t *testing.T) {
	m := newMachine(t, block+web)
	m.want(api.AnycastStarting, "process bird has not been checked", "service")
	m.setHealth(healthcheck.Up, m.birdTarget(), rs1)
	m.want(api.AnycastStarting, "real servers have not been checked", "service")
	m.in.Trackers.Health[rs2] = healthcheck.Verdict{Status: healthcheck.Up, Known: true}
	m.want(api.AnycastStarting, "real servers have not been checked", "service")
	m.setHealth(healthcheck.Down, rs2)
	m.in.Applied = false
	m.want(api.AnycastStarting, "being set up", "service")
	if m.Next.IsZero() || len(m.Events) > 0 {
		t.Errorf("a waiting block has the next turn at %v, and the events %v", m.Next, m.Events)
	}
	m.in.Applied = true
	m.want(api.AnycastOffered, "", "address", "route", "service")
	if !m.Next.IsZero() || len(m.Events) != 1 {
		t.Errorf("an offered block has the next turn at %v, and the events %v", m.Next, m.Events)
	}
}

func TestTrackerThatWasNeverUpIsNoLastResort(t *testing.T) {
	m := newMachine(t, block+web)
	m.setHealth(healthcheck.Up, rs1, rs2)
	m.setHealth(healthcheck.Down, m.birdTarget())
	m.want(api.AnycastWithdrawn, "process bird is down", "service")
}

func TestWithdrawnAddressLingers(t *testing.T) {
	tests := map[string]struct {
		cause  func(*machine)
		failed bool
		left   []string // what the host has after the linger
	}{
		"process bird is down": {
			cause:  func(m *machine) { m.setHealth(healthcheck.Down, m.birdTarget()) },
			failed: true,
			left:   []string{"service"},
		},
		"all real servers are down": {
			cause:  func(m *machine) { m.setHealth(healthcheck.Down, rs1, rs2) },
			failed: true,
			left:   []string{"service"},
		},
		"any0 is down": {
			cause:  func(m *machine) { m.lack = "any0 is down" },
			failed: true,
			left:   []string{"service"},
		},
		"maintenance": {
			cause: func(m *machine) { m.view.Maintenance = &api.Maintenance{} },
			left:  []string{"service"},
		},
		"stopping": {
			cause: func(m *machine) { m.view.Stopping = true },
		},
	}
	for why, test := range tests {
		t.Run(why, func(t *testing.T) {
			m := offering(t, block+web)
			test.cause(m)
			end := m.view.Now.Add(linger)
			m.want(api.AnycastWithdrawn, why, "route", "service")
			if len(m.Events) != 1 || m.Events[0].To != "withdrawn" {
				t.Errorf("got the events %v, want one withdrawal", m.Events)
			}
			if got := m.Blocks["edge"]; got.Failed != test.failed {
				t.Errorf("got %+v, want failed: %v", got, test.failed)
			}
			m.view.Now = end.Add(-time.Millisecond)
			m.want(api.AnycastWithdrawn, why, "route", "service")
			if !m.Next.Equal(end) {
				t.Errorf("the next turn is at %v, want %v", m.Next, end)
			}
			m.view.Now = end
			m.want(api.AnycastWithdrawn, why, test.left...)
		})
	}
}

func TestShutdownWithdrawsForALimitedTime(t *testing.T) {
	m := offering(t, block+web)
	end := m.view.Now.Add(time.Minute)
	m.in.ShutdownUntil = end
	m.want(api.AnycastWithdrawn, "the host is shutting down", "route", "service")
	m.view.Now = m.view.Now.Add(linger)
	m.want(api.AnycastWithdrawn, "the host is shutting down", "service")
	if !m.Next.Equal(end) {
		t.Errorf("the next turn is at %v, want %v", m.Next, end)
	}
	m.view.Now = end
	m.want(api.AnycastOffered, "", "address", "route", "service")
}

func TestRecoveryEndsTheLinger(t *testing.T) {
	m := offering(t, block+web)
	m.setHealth(healthcheck.Down, rs1, rs2)
	m.want(api.AnycastWithdrawn, "all real servers", "route", "service")
	m.setHealth(healthcheck.Up, rs2)
	m.want(api.AnycastOffered, "", "address", "route", "service")
	m.view.Now = m.view.Now.Add(linger)
	m.want(api.AnycastOffered, "", "address", "route", "service")
}

func TestLingeringAddressIsNotOfferedBeforeItWasChecked(t *testing.T) {
	m := offering(t, block+web)
	m.setHealth(healthcheck.Down, m.birdTarget())
	m.want(api.AnycastWithdrawn, "process bird is down", "route", "service")
	clear(m.in.Trackers.Health) // as in a new director process
	m.want(api.AnycastWithdrawn, "process bird has not been checked", "route", "service")
}

func TestPoolThatServesWithoutHealthyServersKeepsTheOffer(t *testing.T) {
	tests := map[api.PoolState]string{
		api.PoolSorry: "sorry = '192.0.2.9'\n",
		api.PoolPanic: "panic = '50%'\n",
	}
	for state, setting := range tests {
		t.Run(string(state), func(t *testing.T) {
			m := offering(t, block+web+setting)
			m.setHealth(healthcheck.Down, rs1, rs2)
			m.want(api.AnycastOffered, "", "address", "route", "service")
			service := m.view.Config.Services[0]
			key := desired.ServiceKey(service, service.Listen[0])
			got := m.state.Pools[key].State
			if got != state {
				t.Errorf("the state of the pool is %q, want %q", got, state)
			}
		})
	}
}

func TestUnknownStatesWithdrawNothing(t *testing.T) {
	m := offering(t, block+web)
	clear(m.in.Trackers.Health) // as in a new director process
	m.in.Applied = false
	m.want(api.AnycastOffered, "", "address", "route", "service")
	if len(m.Events) > 0 {
		t.Errorf("got the events %v", m.Events)
	}
}

func TestKeepIfAllDownYieldsOnlyToMaintenance(t *testing.T) {
	m := offering(t, block+"keep_if_all_down = true\n"+web)
	m.setHealth(healthcheck.Down, m.birdTarget(), rs1, rs2)
	m.want(api.AnycastOffered, "process bird is down", "address", "route", "service")
	m.view.Maintenance = &api.Maintenance{}
	m.want(api.AnycastWithdrawn, "maintenance", "route", "service")
}

// removed is the state of a block that is no longer configured.
const removed api.AnycastState = ""

func TestRemovedBlockLingersWithItsServices(t *testing.T) {
	m := offering(t, block+web)
	m.load(other)
	m.want(removed, "", "route", "service")
	if !strings.Contains(fmt.Sprint(m.Events), "removed from the configuration") {
		t.Errorf("got the events %v", m.Events)
	}
	m.view.Now = m.view.Now.Add(linger)
	m.want(removed, "")
}

func TestAddressOfAVirtualRouterDoesNotLinger(t *testing.T) {
	m := offering(t, block+web)
	m.load("[[vrrp]]\nname = 'pair'\ninterface = 'eth0'\nrouter_id = 1\naddresses = ['203.0.113.10/32']\n")
	m.want(removed, "")
}

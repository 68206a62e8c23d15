package trace

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestChoice(t *testing.T) {
	client := at("198.51.100.7:40000")
	target := at("192.0.2.100:80")
	entry := func(from, to string) ipvsctl.Connection {
		return ipvsctl.Connection{
			Protocol: ipvsctl.TCP,
			Client:   at(from),
			Virtual:  target,
			Dest:     at(to),
			State:    "ESTABLISHED",
			Expires:  90 * time.Second,
		}
	}
	load := func(d ipvsctl.LiveDest, active, inactive uint32) ipvsctl.LiveDest {
		d.ActiveConns = active
		d.InactiveConns = inactive
		return d
	}
	// These return the two real servers, with so many active and inactive connections.
	weight1 := func(active, inactive uint32) ipvsctl.LiveDest {
		return load(dest("192.0.2.11", 80, ipvsctl.DR, 1), active, inactive)
	}
	weight2 := func(active, inactive uint32) ipvsctl.LiveDest {
		return load(dest("192.0.2.12", 80, ipvsctl.DR, 2), active, inactive)
	}
	persistent := func(s *ipvsctl.LiveService) {
		s.Persistence = time.Minute
		s.PersistencePrefix = 24
	}
	noChange := func(*ipvsctl.LiveService) {}
	tests := []struct {
		name        string
		scheduler   string
		dests       []ipvsctl.LiveDest
		connections []ipvsctl.Connection
		change      func(*ipvsctl.LiveService)
		real        string // empty: not known
		by, why     string
	}{
		{
			name:        "a connection",
			scheduler:   "rr",
			dests:       []ipvsctl.LiveDest{weight1(0, 0), weight2(0, 0)},
			connections: []ipvsctl.Connection{entry("198.51.100.7:40000", "192.0.2.12:80")},
			change:      noChange,
			real:        "192.0.2.12:80",
			by:          "connection",
			why:         "the connection table has an entry: ESTABLISHED, expires in 1m30s",
		},
		{
			name:        "another connection of the client",
			scheduler:   "rr",
			dests:       []ipvsctl.LiveDest{weight1(0, 0)},
			connections: []ipvsctl.Connection{entry("198.51.100.7:40001", "192.0.2.12:80")},
			change:      noChange,
			real:        "192.0.2.11:80",
			by:          "scheduler",
			why:         "it is the only one that accepts new connections",
		},
		{
			name:        "a template of the client's network",
			scheduler:   "rr",
			dests:       []ipvsctl.LiveDest{weight1(0, 0), weight2(0, 0)},
			connections: []ipvsctl.Connection{entry("198.51.100.0:0", "192.0.2.12:80")},
			change:      persistent,
			real:        "192.0.2.12:80",
			by:          "template",
			why:         "the client is bound to it by persistence, which expires in 1m30s",
		},
		{
			name:        "a template of another network",
			scheduler:   "wlc",
			dests:       []ipvsctl.LiveDest{weight1(0, 0), weight2(9, 0)},
			connections: []ipvsctl.Connection{entry("198.51.101.0:0", "192.0.2.12:80")},
			change:      persistent,
			real:        "192.0.2.11:80",
			by:          "scheduler",
			why:         "wlc: it has the least load (0 active, 0 inactive connections, weight 1)",
		},
		{
			name:        "a template without persistence",
			scheduler:   "wlc",
			dests:       []ipvsctl.LiveDest{weight1(0, 0), weight2(9, 0)},
			connections: []ipvsctl.Connection{entry("198.51.100.0:0", "192.0.2.12:80")},
			change:      noChange,
			real:        "192.0.2.11:80",
			by:          "scheduler",
			why:         "wlc: it has the least load",
		},
		{
			name:      "wlc by weight",
			scheduler: "wlc",
			dests:     []ipvsctl.LiveDest{weight1(2, 0), weight2(3, 0)},
			change:    noChange,
			real:      "192.0.2.12:80",
			by:        "scheduler",
			why:       "wlc: it has the least load (3 active",
		},
		{
			name:      "wlc counts active ones 256 times",
			scheduler: "wlc",
			dests:     []ipvsctl.LiveDest{weight1(1, 0), weight2(0, 511)},
			change:    noChange,
			real:      "192.0.2.12:80",
			by:        "scheduler",
			why:       "wlc: it has the least load",
		},
		{
			name:      "lc without weight",
			scheduler: "lc",
			dests:     []ipvsctl.LiveDest{weight1(2, 0), weight2(3, 0)},
			change:    noChange,
			real:      "192.0.2.11:80",
			by:        "scheduler",
			why:       "lc: it has the least load",
		},
		{
			name:      "sed",
			scheduler: "sed",
			dests:     []ipvsctl.LiveDest{weight1(0, 0), weight2(0, 0)},
			change:    noChange,
			real:      "192.0.2.12:80",
			by:        "scheduler",
			why:       "sed: it has the least load",
		},
		{
			name:      "nq takes an idle one",
			scheduler: "nq",
			dests:     []ipvsctl.LiveDest{weight1(0, 0), weight2(1, 0)},
			change:    noChange,
			real:      "192.0.2.11:80",
			by:        "scheduler",
			why:       "nq: it has the least load",
		},
		{
			name:      "equals",
			scheduler: "wlc",
			dests:     []ipvsctl.LiveDest{weight1(1, 0), weight2(2, 0)},
			change:    noChange,
			by:        "scheduler",
			why:       "wlc: 2 candidates have the same load",
		},
		{
			name:      "rr",
			scheduler: "rr",
			dests:     []ipvsctl.LiveDest{weight1(1, 0), weight2(2, 0)},
			change:    noChange,
			by:        "scheduler",
			why:       "rr takes turns by weight",
		},
		{
			name:      "fo",
			scheduler: "fo",
			dests:     []ipvsctl.LiveDest{weight1(0, 0), weight2(9, 0)},
			change:    noChange,
			real:      "192.0.2.12:80",
			by:        "scheduler",
			why:       "fo: it has the highest weight (2)",
		},
		{
			name:      "ovf",
			scheduler: "ovf",
			dests:     []ipvsctl.LiveDest{weight1(0, 0), weight2(2, 0)},
			change:    noChange,
			real:      "192.0.2.12:80",
			by:        "scheduler",
			why:       "ovf: it has the highest weight (2)",
		},
		{
			name:      "ovf with a full server",
			scheduler: "ovf",
			dests:     []ipvsctl.LiveDest{weight1(0, 0), weight2(3, 0)},
			change:    noChange,
			real:      "192.0.2.11:80",
			by:        "scheduler",
			why:       "it is the only one that accepts new connections",
		},
		{
			name:      "a hash",
			scheduler: "mh",
			dests:     []ipvsctl.LiveDest{weight1(1, 0), weight2(2, 0)},
			change:    noChange,
			by:        "scheduler",
			why:       "mh chooses by a hash of the client's address",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := ipvsctl.LiveService{Scheduler: tt.scheduler, Dests: tt.dests}
			tt.change(&s)
			in := Input{
				Input:       doctor.Input{Host: &facts.Host{}},
				Client:      client,
				Target:      target,
				Protocol:    ipvsctl.TCP,
				Connections: tt.connections,
			}
			got := choose(in, s)
			want := netip.AddrPort{}
			if tt.real != "" {
				want = at(tt.real)
			}
			if got.Real != want || got.By != tt.by {
				t.Errorf("choice = %s by %s, want %s by %s", got.Real, got.By, want, tt.by)
			}
			if !strings.HasPrefix(got.Why, tt.why) {
				t.Errorf("reason = %q, want %q at its start", got.Why, tt.why)
			}
		})
	}
}

func TestCandidatesThatAreOut(t *testing.T) {
	full := dest("192.0.2.12", 80, ipvsctl.DR, 1)
	full.Upper = 10
	full.ActiveConns = 10
	quiescent := dest("192.0.2.11", 80, ipvsctl.DR, 0)
	serving := dest("192.0.2.13", 80, ipvsctl.DR, 1)
	dests := []ipvsctl.LiveDest{quiescent, full, serving}
	got := candidatesOf(ipvsctl.LiveService{Dests: dests}, false)
	wantReasons := []string{"weight 0", "it has reached its limit of 10 connections", ""}
	for i, want := range wantReasons {
		if got[i].Out != want {
			t.Errorf("candidate %d is out because of %q, want %q", i, got[i].Out, want)
		}
	}
}

// With expire_quiescent_template, the kernel ignores a template whose server has weight 0.
func TestATemplateOfAQuiescentServer(t *testing.T) {
	serving := dest("192.0.2.11", 80, ipvsctl.DR, 1)
	quiescent := dest("192.0.2.12", 80, ipvsctl.DR, 0)
	s := ipvsctl.LiveService{
		Service: ipvsctl.Service{Scheduler: "wlc", Persistence: time.Minute},
		Dests:   []ipvsctl.LiveDest{serving, quiescent},
	}
	wantByValue := map[string]string{"0": "192.0.2.12:80", "1": "192.0.2.11:80"}
	for value, want := range wantByValue {
		host := &facts.Host{Sysctls: map[string]string{"net/ipv4/vs/expire_quiescent_template": value}}
		in := Input{
			Input:    doctor.Input{Host: host},
			Client:   at("198.51.100.7:40000"),
			Target:   at("192.0.2.100:80"),
			Protocol: ipvsctl.TCP,
			Connections: []ipvsctl.Connection{{
				Protocol: ipvsctl.TCP,
				Client:   at("198.51.100.7:0"),
				Virtual:  at("192.0.2.100:80"),
				Dest:     at("192.0.2.12:80"),
			}},
		}
		got := choose(in, s)
		explainsWeight := strings.Contains(got.Why, "weight 0 only keeps new clients away")
		if got.Real != at(want) || explainsWeight != (value == "0") {
			t.Errorf("expire_quiescent_template = %s: %s (%s), want %s", value, got.Real, got.Why, want)
		}
	}
}

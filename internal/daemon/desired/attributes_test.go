package desired

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestAttributesReachTheTable(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Checks = nil
	s.Protocol = "udp"
	s.Scheduler = "mh"
	s.Forward = "tun"
	s.Persistence = time.Minute
	s.Attributes = config.Attributes{
		SchedulerFlags:    []string{"mh-fallback", "mh-port"},
		PersistencePrefix: 24,
		PersistenceEngine: "sip",
		OnePacket:         true,
		Tunnel:            config.Tunnel{Type: "gue", Port: 6080, Checksum: "remote"},
	}
	s.Real = s.Real[:1]
	s.Real[0].Upper = 100
	s.Real[0].Lower = 80
	s.Pool.Sorry = &config.Real{Address: s.Real[0].Address.Next(), Weight: 1}
	s.Real[0].Weight = 0 // so that the sorry server serves too
	got := Compute(Inputs{Config: c, Roles: master(), Now: noon}).Table
	wrapped := ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6080, Flags: ipvsctl.TunnelRemoteChecksum}
	key := configtest.WebKey
	key.Protocol = ipvsctl.UDP
	want := ipvsctl.Table{{
		Key:               key,
		Scheduler:         "mh",
		Flags:             ipvsctl.SchedFallback | ipvsctl.SchedPort,
		Persistence:       time.Minute,
		PersistencePrefix: 24,
		Engine:            "sip",
		OnePacket:         true,
		Dests: []ipvsctl.Dest{
			{Key: dest("11"), Forward: ipvsctl.TUN, Upper: 100, Lower: 80, Tunnel: wrapped},
			{Key: dest("12"), Forward: ipvsctl.TUN, Weight: 1, Tunnel: wrapped},
		},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("table\n%+v, want\n%+v", got, want)
	}
	if err := got.Validate(); err != nil {
		t.Error(err)
	}
}

func TestTunnelsAndFlagsAsTheKernelHasThem(t *testing.T) {
	types := map[string]ipvsctl.TunnelType{
		"ipip": ipvsctl.IPIP,
		"gue":  ipvsctl.GUE,
		"gre":  ipvsctl.GRE,
	}
	checksums := map[string]ipvsctl.TunnelFlags{
		"none":   0,
		"full":   ipvsctl.TunnelChecksum,
		"remote": ipvsctl.TunnelRemoteChecksum,
	}
	for kind, want := range types {
		for checksum, flags := range checksums {
			tunnel := config.Tunnel{Type: kind, Checksum: checksum}
			s := config.Service{Forward: "tun", Attributes: config.Attributes{Tunnel: tunnel}}
			got := Tunnel(&s, &config.Real{})
			if got != (ipvsctl.Tunnel{Type: want, Flags: flags}) {
				t.Errorf("%s with checksum %s is %+v", kind, checksum, got)
			}
		}
	}
	tests := map[string]ipvsctl.SchedFlags{
		"sh-fallback": ipvsctl.SchedFallback,
		"sh-port":     ipvsctl.SchedPort,
		"mh-fallback": ipvsctl.SchedFallback,
		"mh-port":     ipvsctl.SchedPort,
	}
	for flag, want := range tests {
		s := config.Service{Attributes: config.Attributes{SchedulerFlags: []string{flag}}}
		if got := s.SchedulerBits(); got != want {
			t.Errorf("%s is %v, want %v", flag, got, want)
		}
	}
}

func TestClientsOfADrainedServerUseOthers(t *testing.T) {
	tests := map[string]ipvsctl.SchedFlags{
		"mh":  ipvsctl.SchedFallback,
		"sh":  ipvsctl.SchedFallback,
		"wlc": 0,
	}
	for scheduler, want := range tests {
		c := configtest.Pair("lvs1")
		s := &c.Services[0]
		s.Checks = nil
		s.Scheduler = scheduler
		in := Inputs{Config: c, Roles: master(), Now: noon}
		if got := Compute(in).Table[0].Flags; got != 0 {
			t.Errorf("%s has flags %v before the drain, want none", scheduler, got)
		}
		drain := api.Override{What: api.OverrideDrain}
		in.Overrides = Overrides{{Service: s.Name, Real: s.Real[0].String(), Override: drain}}
		if got := Compute(in).Table[0].Flags; got != want {
			t.Errorf("%s has flags %v during the drain, want %v", scheduler, got, want)
		}
	}
}

func TestServiceByMark(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Checks = nil
	s.FWMark = 7
	from := configtest.VIP.Prefix.Addr()
	s.Listen = []netip.AddrPort{netip.AddrPortFrom(from, 0)}
	s.Marked = []config.Range{{From: from, To: from.Next(), FromPort: 80, ToPort: 89}}
	s.Real = s.Real[:1]
	key := ipvsctl.ServiceKey{FWMark: 7, Family: ipvsctl.IPv4}
	spans := []fwmark.Span{{From: from, To: from.Next()}}
	marks := []fwmark.Rule{{Mark: 7, Protocol: 6, FromPort: 80, ToPort: 89, Addresses: spans}}

	got := Compute(Inputs{Config: c, Roles: master(), Now: noon})
	want := ipvsctl.Table{{
		Key:       key,
		Scheduler: "wlc",
		Dests: []ipvsctl.Dest{
			{Key: ipvsctl.DestKey{Address: s.Real[0].Address}, Forward: ipvsctl.DR, Weight: 1},
		},
	}}
	if !reflect.DeepEqual(got.Table, want) || !reflect.DeepEqual(got.Marks, marks) {
		t.Errorf("table %+v, marks %+v, want %+v, %+v", got.Table, got.Marks, want, marks)
	}
	if err := got.Table.Validate(); err != nil {
		t.Error(err)
	}
	// Until the role is decided, the service of a previous process stays, with its marks.
	open := Compute(Inputs{Config: c, Roles: edgeRole(asUndecidedBackup), Now: noon})
	if !open.Untouched[key] || !reflect.DeepEqual(open.Marks, marks) {
		t.Errorf("undecided: untouched %v, marks %v, want the service and its marks left", open.Untouched, open.Marks)
	}
	backup := Compute(Inputs{Config: c, Roles: edgeRole(asBackup), Now: noon})
	if len(backup.Table) != 0 || len(backup.Marks) != 0 {
		t.Errorf("a backup has %v and marks %v", backup.Table, backup.Marks)
	}
}

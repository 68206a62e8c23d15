package doctor

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var (
	vip  = netip.MustParseAddr("192.0.2.100")
	real = netip.MustParseAddr("192.0.2.11")
)

// cluster returns a configuration with one service, "web".
func cluster(mode string) *config.Config {
	return &config.Config{
		Node: "here",
		VRRP: []config.VRRP{{
			Name:       "edge",
			Interface:  "eth0",
			RouterID:   51,
			Priority:   100,
			Priorities: config.Priorities{ByNode: map[string]uint8{"here": 100}},
			Interval:   time.Second,
			Addresses:  []netip.Prefix{netip.PrefixFrom(vip, 24)},
		}},
		Services: []config.Service{{
			Name:      "web",
			VRRP:      "edge",
			Protocol:  "tcp",
			Scheduler: "mh",
			Forward:   forwarding.Mode(mode),
			Listen:    []netip.AddrPort{netip.AddrPortFrom(vip, 80)},
			Real:      []config.Real{{Address: real}},
		}},
	}
}

// table returns an IPVS table that has "web" with one real server.
func table(mode ipvsctl.Forward, port uint16) ipvsctl.LiveTable {
	dest := ipvsctl.Dest{Key: ipvsctl.DestKey{Address: real, Port: port}, Forward: mode}
	return ipvsctl.LiveTable{{
		Service: ipvsctl.Service{Key: ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: vip, Port: 80}},
		Dests:   []ipvsctl.LiveDest{{Dest: dest}},
	}}
}

// directorFacts returns a director of which only the interface is known, after change.
func directorFacts(change func(*facts.Host)) *facts.Host {
	h := &facts.Host{
		Links:   []netif.Link{{Name: "eth0", Index: 2, Up: true, Carrier: true}},
		Sysctls: map[string]string{},
	}
	change(h)
	return h
}

func noChange(*facts.Host) {}

func ids(found []Finding) []string {
	var list []string
	for _, f := range found {
		list = append(list, f.ID)
	}
	return list
}

// foundIDs examines a host, and returns the IDs of the findings.
func foundIDs(in Input) []string { return ids(Examine(in)) }

func TestRulesOfDirectors(t *testing.T) {
	tests := []struct {
		name string
		mode string
		host *facts.Host
		want []string
	}{
		{
			name: "nothing is known",
			mode: "dr",
			host: directorFacts(noChange),
			want: nil,
		},
		{
			name: "dr to another port",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Table = table(ipvsctl.DR, 8080)
			}),
			want: []string{"port-mismatch"},
		},
		{
			name: "tun to another port",
			mode: "tun",
			host: directorFacts(func(h *facts.Host) {
				h.Table = table(ipvsctl.TUN, 8080)
			}),
			want: []string{"port-mismatch"},
		},
		{
			name: "nat to another port",
			mode: "nat",
			host: directorFacts(func(h *facts.Host) { h.Table = table(ipvsctl.NAT, 8080) }),
			want: nil,
		},
		{
			name: "dr to the same port",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) { h.Table = table(ipvsctl.DR, 80) }),
			want: nil,
		},
		{
			name: "no ip_vs",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Modules = map[string]netif.ModuleState{"ip_vs": netif.ModuleAbsent, "ip_vs_mh": netif.ModuleAbsent}
			}),
			want: []string{"module-missing", "scheduler-missing"},
		},
		{
			name: "no scheduler",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.HasIPVS = true
				h.Modules = map[string]netif.ModuleState{"ip_vs": netif.ModuleAbsent, "ip_vs_mh": netif.ModuleAbsent}
			}),
			want: []string{"scheduler-missing"},
		},
		{
			name: "modules on disk",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Modules = map[string]netif.ModuleState{"ip_vs": netif.ModuleAvailable, "ip_vs_mh": netif.ModuleBuiltIn}
			}),
			want: nil,
		},
		{
			name: "IPVS that keeps connections to removed servers",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Table = table(ipvsctl.DR, 80)
				h.Table[0].Persistence = time.Minute
				for _, key := range []string{"expire_nodest_conn", "expire_quiescent_template", "conn_reuse_mode", "pmtu_disc"} {
					h.Sysctls["net/ipv4/vs/"+key] = "0"
				}
			}),
			want: []string{"expire-nodest", "conn-reuse", "expire-quiescent"},
		},
		{
			name: "IPVS that lets go",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Table = table(ipvsctl.DR, 80)
				h.Table[0].Persistence = time.Minute
				for _, key := range []string{"expire_nodest_conn", "expire_quiescent_template", "conn_reuse_mode"} {
					h.Sysctls["net/ipv4/vs/"+key] = "1"
				}
			}),
			want: nil,
		},
		{
			name: "a full table of tracked connections",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Sysctls["net/netfilter/nf_conntrack_count"] = "800"
				h.Sysctls["net/netfilter/nf_conntrack_max"] = "1000"
			}),
			want: []string{"conntrack-full"},
		},
		{
			name: "a table of tracked connections that has room",
			mode: "dr",
			host: directorFacts(func(h *facts.Host) {
				h.Sysctls["net/netfilter/nf_conntrack_count"] = "799"
				h.Sysctls["net/netfilter/nf_conntrack_max"] = "1000"
			}),
			want: nil,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := foundIDs(Input{Host: tt.host, Config: cluster(tt.mode), Status: &api.Status{}})
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("kinds of findings (-want +got):\n%s", d)
			}
		})
	}
}

func TestQuiescentTemplatesAreNoFindingIfTheConfigKeepsThem(t *testing.T) {
	host := directorFacts(func(h *facts.Host) {
		h.Table = table(ipvsctl.DR, 80)
		h.Table[0].Persistence = time.Minute
		h.Sysctls["net/ipv4/vs/expire_quiescent_template"] = "0"
	})
	for keep, want := range map[bool][]string{false: {"expire-quiescent"}, true: nil} {
		c := cluster("dr")
		c.KeepQuiescentTemplates = keep
		if d := cmp.Diff(want, foundIDs(Input{Host: host, Config: c, Status: &api.Status{}})); d != "" {
			t.Errorf("keeping templates: %t (-want +got):\n%s", keep, d)
		}
	}
}

func TestATunnelWithAStrictReversePathFilterIsAFault(t *testing.T) {
	host := func(all, own string) *facts.Host {
		return &facts.Host{
			Links: []netif.Link{
				{Name: "eth0", Up: true, MTU: 1500},
				{Name: "tunl0", Up: true, NoARP: true, Type: "ipip", MTU: 1480},
			},
			Addresses: []facts.Address{
				{Interface: "eth0", Prefix: netip.PrefixFrom(real, 24), Scope: "global"},
				{Interface: "tunl0", Prefix: netip.PrefixFrom(vip, 32), Scope: "host"},
			},
			Routes:  []netif.Route{{Gateway: netip.MustParseAddr("192.0.2.1"), Interface: "eth0", MSS: 1440}},
			Sysctls: map[string]string{"net/ipv4/conf/all/rp_filter": all, "net/ipv4/conf/tunl0/rp_filter": own},
		}
	}
	cfg := cluster("tun")
	cfg.VRRP[0].Priority = 0 // this host is no director
	tests := []struct {
		all, own string
		want     []string
	}{
		{"0", "0", nil},
		{"1", "0", []string{"rp-filter-tunnel"}},
		{"0", "1", []string{"rp-filter-tunnel"}},
		{"1", "2", nil},
	}
	for _, tt := range tests {
		got := foundIDs(Input{Host: host(tt.all, tt.own), Config: cfg})
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("all = %s, tunl0 = %s (-want +got):\n%s", tt.all, tt.own, d)
		}
	}

	withDummy := host("1", "1")
	withDummy.Links[1].Type = "dummy"
	cfg.Services[0].Forward = "dr"
	if got := foundIDs(Input{Host: withDummy, Config: cfg}); len(got) > 0 {
		t.Errorf("findings %q, want none: a dummy interface receives no packets", got)
	}
}

func TestNetworkdMustKeepVirtualRoutes(t *testing.T) {
	oneRoute := make([]config.Route, 1)
	tests := []struct {
		foreign string
		routes  []config.Route
		want    []string
	}{
		{routes: nil},
		{routes: oneRoute, want: []string{"networkd-drops"}},
		{routes: oneRoute, foreign: "no"},
	}
	for _, tt := range tests {
		cfg := cluster("dr")
		cfg.Services = nil
		cfg.VRRP[0].Routes = tt.routes
		host := directorFacts(func(h *facts.Host) {
			h.Managers = facts.Managers{Networkd: []string{"eth0"}, ForeignRoutes: tt.foreign}
		})
		got := foundIDs(Input{Host: host, Config: cfg})
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("%+v (-want +got):\n%s", tt, d)
		}
	}
}

func TestTheWorstComesFirst(t *testing.T) {
	host := directorFacts(func(h *facts.Host) {
		h.Table = table(ipvsctl.DR, 8080)
		h.Sysctls["net/ipv4/ip_forward"] = "1"            // a note
		h.Sysctls["net/ipv4/vs/expire_nodest_conn"] = "0" // a warning
	})
	got := foundIDs(Input{Host: host, Config: cluster("dr"), Status: &api.Status{}})
	want := []string{"port-mismatch", "expire-nodest", "forwarding-needless"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("order (-want +got):\n%s", d)
	}
}

func TestExamineOfNothingFindsNothing(t *testing.T) {
	if got := Examine(Input{}); len(got) > 0 {
		t.Errorf("findings = %v, want none", got)
	}
}

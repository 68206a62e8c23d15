package render

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestRenderExamination(t *testing.T) {
	ill := Examination{
		Node:  "rs1",
		Roles: []string{"real server of web"},
		Findings: []doctor.Finding{
			{
				ID:          "vip-mask",
				Severity:    doctor.Fault,
				Title:       "it is wide",
				Evidence:    "seen",
				Consequence: "bad",
				Remedy:      "narrow it",
			},
			{ID: "arp-flux", Severity: doctor.Warning, Title: "it flaps", Evidence: "seen", Consequence: "bad", Remedy: "one"},
		},
		Unknown: []facts.Unknown{{What: "the firewall", Reason: "no privilege"}},
	}
	want := `rs1  real server of web

FAULT    vip-mask: it is wide
         evidence     seen
         consequence  bad
         remedy       narrow it

warning  arp-flux: it flaps
         evidence     seen
         consequence  bad
         remedy       one

unknown  the firewall: no privilege
1 fault
`
	if d := cmp.Diff(want, Doctor(ill, noColour)); d != "" {
		t.Errorf("output (-want +got):\n%s", d)
	}
	well := Doctor(Examination{Node: "desk"}, noColour)
	if !strings.Contains(well, "neither a node nor a real server") || !strings.HasSuffix(well, "\nno faults\n") {
		t.Errorf("output of a healthy host:\n%s", well)
	}
}

const sickCluster = `
[[vrrp]]
name      = "edge"
interface = "eth0"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24", "2001:db8::100/64"]

[[service]]
name    = "web"
listen  = ["192.0.2.100:80", "[2001:db8::100]:80"]
forward = "dr"
[[service.real]]
address = "192.0.2.11"
[[service.real]]
address = "2001:db8::11"
`

func sickInput(t *testing.T, node string, host *facts.Host) doctor.Input {
	t.Helper()
	files := []config.Text{{Name: "haldir.toml", Text: sickCluster}}
	cfg, err := load.Texts(files, load.Options{Node: node})
	if err != nil {
		t.Fatal(err)
	}
	host.Kernel = "6.1.0"
	host.Links = append(host.Links,
		netif.Link{Name: "lo", Index: 1, Up: true, Carrier: true, Loopback: true},
		netif.Link{Name: "eth0", Index: 2, Up: true, Carrier: true, MTU: 1500, MAC: net.HardwareAddr{2, 0, 0, 0, 0, 2}})
	return doctor.Input{Config: cfg, Host: host}
}

func globalAddress(ifname, prefix string) facts.Address {
	return facts.Address{
		Scope:   "global",
		Address: netif.Address{Interface: ifname, Prefix: netip.MustParsePrefix(prefix)},
	}
}

func sickDirector(t *testing.T) doctor.Input {
	vip := netip.MustParseAddr("192.0.2.100")
	real := netip.MustParseAddr("192.0.2.11")
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	viaGateway := netif.Route{Gateway: netip.MustParseAddr("192.0.2.1"), Interface: "eth0"}
	in := sickInput(t, "d1", &facts.Host{
		Addresses: []facts.Address{
			globalAddress("eth0", "192.0.2.2/24"),
			globalAddress("eth0", "2001:db8::2/64"),
			globalAddress("eth0", "192.0.2.100/24"),
		},
		Routes: []netif.Route{viaGateway},
		Ways:   map[netip.Addr]netif.Route{real: viaGateway},
		Sysctls: map[string]string{
			"net/ipv4/ip_forward":               "1",
			"net/ipv4/conf/all/send_redirects":  "1",
			"net/ipv4/conf/eth0/send_redirects": "0",
			"net/ipv4/vs/expire_nodest_conn":    "0",
			"net/netfilter/nf_conntrack_count":  "900",
			"net/netfilter/nf_conntrack_max":    "1000",
			"net/ipv6/conf/all/forwarding":      "1",
			"net/ipv6/conf/eth0/accept_ra":      "1",
		},
		HasIPVS: true,
		Modules: map[string]netif.ModuleState{"ip_vs": netif.ModuleLoaded, "ip_vs_wlc": netif.ModuleAbsent},
		Table: ipvsctl.LiveTable{{
			Service: ipvsctl.Service{Key: ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: vip, Port: 80}},
			Dests: []ipvsctl.LiveDest{
				{Key: ipvsctl.DestKey{Address: real, Port: 8080}, Forward: ipvsctl.DR},
			},
		}},
		Managers:      facts.Managers{Networkd: []string{"eth0"}},
		OtherManagers: []string{"keepalived"},
	})
	in.Status = &api.Status{
		At:     now,
		Config: api.ConfigStatus{Path: "/etc/haldir/haldir.toml", Digest: "1111111111111111"},
		Routers: []api.RouterStatus{{
			Name:      "edge",
			State:     "master",
			Interface: "eth0",
			VRID:      51,
			Addresses: []api.AddressStatus{{Address: "192.0.2.100/24", Announced: now.Add(-30 * time.Second)}},
		}},
		Directors: []api.DirectorStatus{{Node: "d2", Interface: "eth0", Digest: "2222222222222222"}},
	}
	in.Segment = &facts.Segment{
		Owners: map[facts.Question][]arp.Answer{
			{Interface: "eth0", Address: vip}: {{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 9}}},
		},
		Adverts: []facts.Advert{{
			Interface: "eth0",
			Source:    netip.MustParseAddr("192.0.2.9"),
			Version:   3,
			VRID:      51,
			Priority:  90,
			Interval:  time.Second,
			Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.200")},
		}},
		Listened: 2 * time.Second,
		Late:     1500 * time.Millisecond,
		Clock:    &facts.Clock{},
	}
	return in
}

func sickRealServer(t *testing.T) doctor.Input {
	return sickInput(t, "rs1", &facts.Host{
		Addresses: []facts.Address{
			globalAddress("eth0", "192.0.2.11/24"),
			globalAddress("eth0", "2001:db8::11/64"),
			globalAddress("lo", "192.0.2.100/24"),
		},
		Routes:  []netif.Route{{Gateway: netip.MustParseAddr("192.0.2.1"), Interface: "eth0"}},
		Replies: map[netip.Addr][]netif.Route{netip.MustParseAddr("2001:db8::100"): {{}}},
		Sysctls: map[string]string{
			"net/ipv4/conf/all/arp_ignore":    "0",
			"net/ipv4/conf/eth0/arp_ignore":   "0",
			"net/ipv4/conf/all/arp_announce":  "0",
			"net/ipv4/conf/eth0/arp_announce": "1",
		},
		Listeners: []facts.Listener{{Protocol: "tcp", At: netip.MustParseAddrPort("192.0.2.11:80")}},
		Unknown:   []facts.Unknown{{What: "the firewall", Reason: "operation not permitted"}},
	})
}

func TestDoctorOutput(t *testing.T) {
	tests := map[string]func(*testing.T) doctor.Input{
		"director":   sickDirector,
		"realserver": sickRealServer,
	}
	for name, input := range tests {
		in := input(t)
		e := Examination{
			Node:     in.Config.Node,
			Roles:    doctor.Roles(in),
			Findings: doctor.Examine(in),
			Unknown:  append([]facts.Unknown{}, in.Host.Unknown...),
		}
		plain := Doctor(e, noColour)
		checkGolden(t, "doctor-"+name+".txt", []byte(plain))
		var text bytes.Buffer
		if err := PrintJSON(&text, e); err != nil {
			t.Fatal(err)
		}
		checkGolden(t, "doctor-"+name+".json", text.Bytes())
	}
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), string(got)); d != "" {
		t.Errorf("%s (-want +got):\n%s", name, d)
	}
}

func TestDoctorRepeatsTheProblemsOfTheDaemon(t *testing.T) {
	s := &api.Status{
		Pair:     api.PairStatus{State: "not served"},
		Problems: []string{"Not served: connections do not complete."},
	}
	s.Services = []api.ServiceStatus{{Real: []api.RealStatus{
		{Address: netip.MustParseAddrPort("192.0.2.11:80"), Health: "up"},
		{Address: netip.MustParseAddrPort("192.0.2.12:80"), Health: "down"},
	}}}
	want := "daemon   Not served: connections do not complete.\nnext     run haldir doctor on real server 192.0.2.12\n" +
		"no faults on this host, but the daemon reports 1 problem\n"
	d := doctor.DaemonOf(s)
	if !d.Outage {
		t.Errorf("%+v, want an outage", d)
	}
	e := Examination{Daemon: d}
	if got := Doctor(e, noColour); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}

	s.Services[0].Real[0].Traffic = &api.TrafficStatus{Failed: 3, Remedy: "repair this server"}
	if got := doctor.DaemonOf(s).Next; got != "repair this server" {
		t.Errorf("if the clients of a server fail, the next step is %q", got)
	}
	s.Services[0].Traffic = &api.TrafficStatus{Failed: 3, Remedy: "open the firewall"}
	if got := doctor.DaemonOf(s).Next; got != "open the firewall" {
		t.Errorf("if all clients fail, the next step is %q", got)
	}
	undelivered := clientwatch.Outcome{Symptom: clientwatch.Undelivered}
	s.Services[0].Traffic.Remedy = clientwatch.Remedy(config.Service{}, undelivered)
	if got := doctor.DaemonOf(s).Next; strings.Contains(got, "doctor") || !strings.Contains(got, "no route") {
		t.Errorf("if the status advises the doctor on this host, the next step is %q", got)
	}
}

func TestDoctorCountsWarningsAndNotes(t *testing.T) {
	found := []doctor.Finding{{Severity: doctor.Warning}, {Severity: doctor.Note}, {Severity: doctor.Note}}
	if got := Doctor(Examination{Findings: found}, noColour); !strings.HasSuffix(got, "no faults, 1 warning, 2 notes\n") {
		t.Errorf("got:\n%s", got)
	}
}

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

func TestAnEmptySpecIsADRPair(t *testing.T) {
	s, err := ParseSpec("")
	if err != nil {
		t.Fatal(err)
	}
	if s.Lab.Directors != 2 || s.Lab.RealServers != 2 {
		t.Errorf("lab = %+v, want two directors and two real servers", s.Lab)
	}
	if s.Lab.Forward != ForwardDR || s.Lab.Interval != 100*time.Millisecond {
		t.Errorf("lab = %+v, want dr and 100ms", s.Lab)
	}
	if len(s.Services) != 2 {
		t.Errorf("services = %+v, want two", s.Services)
	}
}

func TestSpecKeysAreRead(t *testing.T) {
	s, err := ParseSpec(`
[lab]
directors = 3
real_servers = 4
forward = "nat"
ipv6 = true
interval = "50ms"
preempt = false
check_every = "200ms"
check_fall = 3
check_rise = 4
check_vip = true
vmac = true
extra = "# more"
[client]
udp = 500
tcp = 0
timeout = "2s"
[[service]]
name = "web"
protocol = "tcp"
port = 80
real_port = 8080
scheduler = "wlc"
`)
	if err != nil {
		t.Fatal(err)
	}
	want := Settings{
		Directors:   3,
		RealServers: 4,
		Forward:     "nat",
		IPv6:        true,
		Interval:    50 * time.Millisecond,
		Preempt:     false,
		CheckEvery:  200 * time.Millisecond,
		CheckFall:   3,
		CheckRise:   4,
		CheckVIP:    true,
		VMAC:        true,
		Extra:       "# more",
	}
	if s.Lab != want {
		t.Errorf("lab = %+v, want %+v", s.Lab, want)
	}
	wantClient := Requests{UDP: 500, TCP: 0, Timeout: 2 * time.Second}
	if s.Client != wantClient {
		t.Errorf("client = %+v", s.Client)
	}
	web := Service{Name: "web", Protocol: "tcp", Port: 80, RealPort: 8080, Scheduler: "wlc"}
	if len(s.Services) != 1 || s.Services[0] != web {
		t.Errorf("services = %+v", s.Services)
	}
}

func TestSpecErrorsNameTheKeyAndWhatIsLegal(t *testing.T) {
	tests := []struct{ name, text, want string }{
		{"no TOML", "[lab]\ndirectors = ", "line 2: "},
		{"unknown key", "[lab]\ndirector = 2", "lab.director: unknown key (allowed: directors, real_servers, "},
		{"unknown table", "[labs]", "labs: unknown key (allowed: [lab], [client], [[service]]"},
		{"wrong type", "[lab]\ndirectors = \"two\"", "line 2: lab.directors: expected a whole number"},
		{"number for a duration", "[lab]\ninterval = 1", "lab.interval = 1ns: must be 10ms to 40.95s"},
		{"no duration", "[lab]\ninterval = \"soon\"", `line 2: invalid duration: "soon"`},
		{"directors", "[lab]\ndirectors = 9", "lab.directors = 9: must be 1 to 8"},
		{"real servers", "[lab]\nreal_servers = 0", "lab.real_servers = 0: must be 1 to 32"},
		{"directors that serve", "[lab]\nforward = \"nat\"\ndirectors_serve = true",
			"lab.directors_serve = true: must be false with forward = nat"},
		{"private real servers with nat", "[lab]\nforward = \"nat\"\nprivate_real = true",
			"lab.private_real = true: must be false, except with forward = dr"},
		{"real servers without forwarding", "[lab]\nforward = \"none\"\nreal_servers = 2",
			"lab.real_servers = 2: must be 0 with forward = none"},
		{"forward", "[lab]\nforward = \"dnat\"", `lab.forward = "dnat": must be one of dr, tun, nat, snat, none`},
		{"interval range", "[lab]\ninterval = \"41s\"", "lab.interval = 41s: must be 10ms to 40.95s"},
		{"interval step", "[lab]\ninterval = \"105ms\"", "lab.interval = 105ms: must be a multiple of 10ms"},
		{"check", "[lab]\ncheck_every = \"1ms\"", "lab.check_every = 1ms: must be 100ms to 1h0m0s"},
		{"rate", "[client]\nudp = -1", "client.udp = -1: must be 0 to 10000"},
		{"no requests", "[client]\nudp = 0\ntcp = 0", "client: udp and tcp are both 0"},
		{"mapped port in dr", "[[service]]\nname = \"a\"\nprotocol = \"udp\"\nport = 1\nreal_port = 2",
			`service "a": real_port = 2: must be the port of the service; only nat and snat map ports`},
		{"protocol", "[[service]]\nname = \"a\"\nprotocol = \"icmp\"\nport = 1",
			`service "a": protocol = "icmp": must be udp or tcp`},
		{"one step in single brackets", "[step]\ndo = \"crash\"", "line 1: step: expected a [[step]] with two brackets"},
		{"capitals", "[[service]]\nname = \"a\"\nprotocol = \"udp\"\nport = 1\nscheduler = \"WRR\"",
			`scheduler = "WRR": must be "wrr"`},
		{"twice",
			"[[service]]\nname = \"a\"\nprotocol = \"udp\"\nport = 1\n[[service]]\nname = \"b\"\nprotocol = \"udp\"\nport = 1",
			`service "b": udp port 1 is taken by an earlier service`},
		{"no name", "[[service]]\nprotocol = \"udp\"\nport = 1", `service "#1": name = "": must be a name`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := ParseSpec(test.text)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error = %v, want it to contain %q", err, test.want)
			}
		})
	}
}

func TestFileWithoutStepsIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lab.toml")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := LoadSpec(path)
	if err == nil || !strings.Contains(err.Error(), "there is no [[step]]") {
		t.Errorf("an empty file: %v", err)
	}
}

func TestFileInUTF16IsRead(t *testing.T) {
	file := []byte("\xff\xfe")
	for _, c := range []byte("[lab]\r\ndirectors = 0\r\n") {
		file = append(file, c, 0)
	}
	path := filepath.Join(t.TempDir(), "lab.toml")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := LoadSpec(path)
	if err == nil || !strings.Contains(err.Error(), "directors") {
		t.Errorf("got %v, want an error about the setting", err)
	}
}

func TestSpecErrorsAreAllReported(t *testing.T) {
	_, err := ParseSpec("[lab]\ndirectors = 0\nfoo = 1\n[client]\nudp = 20000")
	for _, want := range []string{"lab.directors", "lab.foo", "client.udp"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want it to name %s", err, want)
		}
	}
}

func TestGeneratedConfigurationsAreLegal(t *testing.T) {
	for _, forward := range []string{ForwardDR, ForwardTUN, ForwardNAT, ForwardNone} {
		t.Run(forward, func(t *testing.T) {
			spec := DefaultSpec(forward)
			spec.Lab.IPv6 = true
			path := filepath.Join(t.TempDir(), "haldir.toml")
			if err := os.WriteFile(path, []byte(spec.Configuration()), 0o644); err != nil {
				t.Fatal(err)
			}
			cfg, err := load.Files(path, load.Options{Node: "d2"})
			if err != nil {
				t.Fatalf("%v\n%s", err, spec.Configuration())
			}
			if len(cfg.Warnings) != 0 {
				t.Errorf("warnings: %v", cfg.Warnings)
			}
			v := cfg.VRRP[0]
			if v.Priority != uint8(Priority(1)) || !v.Preempt {
				t.Errorf("vrrp = %+v, want the priority of d2, and preemption", v)
			}
			if v.Interval != 100*time.Millisecond || v.Addresses[0].Addr() != spec.VIP() {
				t.Errorf("vrrp = %+v, want 100ms and the virtual address", v)
			}
			outcomes, problems := simulate.Elections(cfg, nil, desired.Routers)
			if len(problems) > 0 {
				t.Errorf("problems of the election: %+v", problems)
			}
			o := outcomes[0]
			if o.Winner != "d1" || o.Nodes[0].Crash != spec.MasterDown() {
				t.Errorf("%+v, want d1 to win and a crash of it to last %v", o, spec.MasterDown())
			}
			if forward == ForwardNone {
				if len(cfg.Services) != 0 {
					t.Errorf("services = %+v, want none", cfg.Services)
				}
				return
			}
			// Each service of the lab is written once for each family.
			vips := spec.VIPs()
			for i, s := range cfg.Services {
				vip := vips[i%len(vips)]
				protocol := spec.Services[i/len(vips)].Protocol
				sameFamily := s.Real[0].Address.Is4() == vip.Is4()
				if s.Listen[0].Addr() != vip || !sameFamily {
					t.Errorf("service %s is of %v and %v, want %s", s.Name, s.Listen, s.Real, vip)
				}
				if string(s.Forward) != forward || s.Protocol != protocol {
					t.Errorf("service = %+v, want %s with %s", s, protocol, forward)
				}
				if len(s.Real) != 2 || len(s.Checks) == 0 {
					t.Errorf("service = %+v, want two real servers and a check", s)
				}
				mapped := s.Real[0].Port != 0 && s.Real[0].Port != s.Listen[0].Port()
				wantMapped := forward == ForwardNAT
				if mapped != wantMapped {
					t.Errorf("%s maps ports = %v: %+v", s.Name, mapped, s.Real)
				}
			}
		})
	}
}

func TestExtraConfigurationIsAppended(t *testing.T) {
	spec := DefaultSpec(ForwardNone)
	spec.Lab.Extra = "[api]\nsocket = \"/run/x.sock\""
	got := spec.Configuration()
	if !strings.HasSuffix(got, "\n\n[api]\nsocket = \"/run/x.sock\"\n") {
		t.Errorf("configuration ends in %q", got)
	}
}

func TestExtraConfigurationCanSetLinger(t *testing.T) {
	for extra, want := range map[string]string{`linger = "30s"`: `linger = "30s"`, "# no linger": `linger    = "0s"`} {
		spec := DefaultSpec(ForwardNone)
		spec.Lab.Extra = extra
		got := spec.Configuration()
		if strings.Count(got, "\nlinger ") != 1 || !strings.Contains(got, want) {
			t.Errorf("with %q, want only %q:\n%s", extra, want, got)
		}
	}
}

func TestAddressesAndStationsAreDistinct(t *testing.T) {
	spec := DefaultSpec(ForwardNAT)
	spec.Lab.Directors = 8
	spec.Lab.RealServers = 32
	spec.Lab.IPv6 = true
	seen := map[string]string{}
	for _, p := range spec.Layout() {
		address4 := p.Address(IPv4).Addr()
		address6 := p.Address(IPv6).Addr()
		keys := []string{p.Name, address4.String(), address6.String(), p.mac.String()}
		for _, key := range keys {
			if other, taken := seen[key]; taken && p.kind != KindSwitch {
				t.Errorf("%s has %s, and so has %s", p.Name, key, other)
			}
			seen[key] = p.Name
		}
		vips := spec.VIPs()
		if address4 == vips[0] || address6 == vips[1] {
			t.Errorf("%s has the virtual address", p.Name)
		}
	}
}

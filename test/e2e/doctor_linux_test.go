package e2e

import (
	"encoding/json"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// runDoctor runs haldir doctor. It returns the exit status and the IDs of the findings, except those
// about the machine that runs the tests.
func (s *segment) runDoctor(args ...string) (int, []string) {
	s.t.Helper()
	command := []string{"doctor", "-c", s.config, "--run-dir", s.runDir, "--json"}
	status, output := s.run(nil, append(command, args...)...)
	var e render.Examination
	if err := json.Unmarshal([]byte(output), &e); err != nil {
		s.t.Fatalf("%v: %s", err, output)
	}
	unknown := slices.DeleteFunc(e.Unknown, func(u facts.Unknown) bool {
		return strings.HasPrefix(u.What, "whether there is a kernel module")
	})
	if len(unknown) != 1 || unknown[0].What != "the daemon's state" {
		s.t.Errorf("unknown: %+v, want only the state of the daemon, which does not run", unknown)
	}
	var kinds []string
	for _, f := range e.Findings {
		aboutTestMachine := f.ID == "clock-unsynchronised" || f.ID == "scheduler-late"
		if !aboutTestMachine {
			kinds = append(kinds, f.ID)
		}
	}
	return status, kinds
}

// sendAdverts repeats an advert until the test ends.
func (s *segment) sendAdverts(from *testenv.Netns, source string, p vrrp.Packet) {
	s.t.Helper()
	group := netip.MustParseAddr("224.0.0.18")
	message, err := p.Append(nil, netip.MustParseAddr(source), group)
	if err != nil {
		s.t.Fatal(err)
	}
	var conn net.Conn
	s.inside(from, func() (err error) {
		local := &net.IPAddr{IP: net.ParseIP(source)}
		remote := &net.IPAddr{IP: group.AsSlice()}
		conn, err = net.DialIP("ip4:112", local, remote)
		return err
	})
	ticker := time.NewTicker(50 * time.Millisecond)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range ticker.C {
			if _, err := conn.Write(message); err != nil {
				return
			}
		}
	}()
	s.t.Cleanup(func() {
		_ = conn.Close()
		<-ended
		ticker.Stop()
	})
}

// The tests of internal/doctor cover the findings themselves.
func TestDoctorSeesTheSegment(t *testing.T) {
	cluster := routerOn("br0")
	ours := vrrp.Packet{
		Version:   3,
		VRID:      51,
		Priority:  150,
		Interval:  time.Second,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")},
	}
	tests := []struct {
		name   string
		fault  func(*segment)
		status int
		want   []string
	}{
		{
			name: "a master that speaks and answers",
			fault: func(s *segment) {
				master := s.addStation(0x22, "192.0.2.3/24", "192.0.2.100/24")
				s.sendAdverts(master, "192.0.2.3", ours)
			},
			status: exitDone,
			want:   nil,
		},
		{
			name:   "nobody",
			fault:  func(*segment) {},
			status: exitDone,
			want:   []string{"vip-unanswered"},
		},
		{
			name: "two owners",
			fault: func(s *segment) {
				s.addStation(0x22, "192.0.2.100/24")
				s.addStation(0x33, "192.0.2.100/24")
			},
			status: exitProblem,
			want:   []string{"duplicate-vip"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel() // each waits for two seconds
			s := newSegment(t, cluster)
			tt.fault(s)
			status, kinds := s.runDoctor("--node", "lvs1")
			if status != tt.status {
				t.Errorf("status %d, want %d", status, tt.status)
			}
			if d := cmp.Diff(tt.want, kinds); d != "" {
				t.Errorf("kinds of findings (-want +got):\n%s", d)
			}
		})
	}
}

func TestDoctorWithoutProbes(t *testing.T) {
	s := newSegment(t, routerOn("br0"))
	status, kinds := s.runDoctor("--node", "lvs1", "--no-probe") // probes would find vip-unanswered
	if status != exitDone || len(kinds) > 0 {
		t.Errorf("status %d, findings %v, want %d and none", status, kinds, exitDone)
	}
}

func TestDoctorRepeatsAWarningThatOnlyADirectorGets(t *testing.T) {
	s := newSegment(t, routerOn("br0")+`also = ["10.7.0.1/24 dev eth7"]`)
	status, kinds := s.runDoctor("--node", "lvs1", "--no-probe")
	if status != exitDone || !slices.Equal(kinds, []string{"network-mismatch"}) {
		t.Errorf("status %d, findings %v, want %d and network-mismatch", status, kinds, exitDone)
	}
}

func TestDoctorWithoutProbesFindsFirewallThatDropsAdverts(t *testing.T) {
	nft := testenv.Tool(t, "nft")
	s := newSegment(t, routerOn("br0"))
	s.addStation(0x22, "192.0.2.3/24") // for a carrier
	const dropAll = "add table inet filter; " +
		"add chain inet filter input { type filter hook input priority 0; policy drop; }"
	closeFirewall := exec.Command(nft, dropAll)
	s.inside(s.ns, closeFirewall.Run)
	status, kinds := s.runDoctor("--node", "lvs1", "--no-probe")
	if status != exitProblem {
		t.Errorf("status %d, want %d", status, exitProblem)
	}
	if !slices.Contains(kinds, "firewall-vrrp") || slices.Contains(kinds, "vip-unanswered") {
		t.Errorf("findings %v, want firewall-vrrp, but no result of a probe", kinds)
	}
}

func TestDoctorRefusesAWrongConfiguration(t *testing.T) {
	unknownKey := writeConfig(t, "colour = \"red\"\n")
	status, _, stderr := haldir("doctor", "-c", unknownKey)
	if status != exitUsage || !strings.Contains(stderr, "colour") {
		t.Errorf("status %d, %q, want %d and the key", status, stderr, exitUsage)
	}
	status, _, stderr = haldir("doctor", "-c", "/nonexistent/haldir.toml")
	if status != exitUsage || !strings.Contains(stderr, "no such file") {
		t.Errorf("a file that is not there: status %d, %q, want %d", status, stderr, exitUsage)
	}
}

func TestDoctorWithoutRootSaysOnlyThat(t *testing.T) {
	m := newMachine(t)
	nobody := &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyID, Gid: nobodyID}}
	const want = "haldir: the doctor needs root (remedy: sudo haldir doctor)\n"
	status, output := m.run(nobody, "doctor", "-c", m.config)
	if status != exitUsage || output != want {
		t.Errorf("status %d, %q, want %d and %q", status, output, exitUsage, want)
	}
}

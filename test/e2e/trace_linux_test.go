package e2e

import (
	"encoding/json"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func (s *segment) trace(args ...string) (int, string) {
	s.t.Helper()
	command := []string{"trace", "-c", s.config, "--run-dir", s.runDir}
	return s.run(nil, append(command, args...)...)
}

func TestTraceFindsTheDirector(t *testing.T) {
	testenv.Long(t)
	s := newSegment(t, webCluster)
	status, output := s.trace("192.0.2.77", "192.0.2.100:80")
	if status != exitProblem || !strings.Contains(output, "no host that this host can reach by ARP has 192.0.2.100") {
		t.Errorf("without a director: status %d, output:\n%s", status, output)
	}
	s.addStation(0x22, "192.0.2.3/24", "192.0.2.100/24")
	testenv.Await(t, "an answer of the director", func() bool {
		status, output = s.trace("192.0.2.77", "192.0.2.100:80")
		return strings.Contains(output, "answers for 192.0.2.100")
	})
	wanted := []string{
		"tcp 192.0.2.77 -> 192.0.2.100:80\n",
		"director     02:00:00:00:00:22 answers for 192.0.2.100\n",
		"service      tcp 192.0.2.100:80 (web), wlc, according to the configuration\n",
		"hop 1        client 192.0.2.77 -> director 02:00:00:00:00:22\n" +
			"             MAC unknown -> 02:00:00:00:00:22\n" +
			"             IP 192.0.2.77 -> 192.0.2.100:80\n",
		"run haldir trace there\n",
	}
	for _, want := range wanted {
		if !strings.Contains(output, want) {
			t.Errorf("output lacks %q:\n%s", want, output)
		}
	}
	if status != exitDone {
		t.Errorf("status %d, want %d", status, exitDone)
	}
	var j trace.Journey
	testenv.Await(t, "an answer in JSON", func() bool {
		j = trace.Journey{}
		status, output = s.trace("192.0.2.77", "192.0.2.100:80", "--json")
		if status != exitDone {
			return false
		}
		err := json.Unmarshal([]byte(output), &j)
		return err == nil
	})
	if len(j.Hops) != 1 || j.Hops[0].DestinationMAC != "02:00:00:00:00:22" {
		t.Errorf("journey %+v", j)
	}
}

func TestTraceRefuses(t *testing.T) {
	config := writeConfig(t, webCluster)
	tests := []struct {
		args []string
		want string
	}{
		{[]string{"x", "192.0.2.100:80"}, `haldir: "x": expected an address with or without port`},
		{[]string{"192.0.2.7", "192.0.2.100"},
			`haldir: "192.0.2.100": expected an address and port, such as "192.0.2.100:80"`},
		{[]string{"192.0.2.7", "192.0.2.100:0"},
			`haldir: "192.0.2.100:0": expected an address and port, such as "192.0.2.100:80"`},
		{[]string{"2001:db8::7", "192.0.2.100:80"}, "haldir: 2001:db8::7 and 192.0.2.100 must both be IPv4 or both IPv6"},
		{[]string{"192.0.2.7", "192.0.2.100:80", "--protocol", "icmp"},
			`haldir: protocol "icmp" is not one of tcp, udp, sctp`},
		{[]string{"192.0.2.7", "192.0.2.100:80", "--count", "0"}, "haldir: --count 0: must be between 1 and 10000"},
		{[]string{"192.0.2.7", "192.0.2.100:80", "--timeout", "1ms"}, "haldir: --timeout 1ms: must be between 1s and 1h"},
	}
	for _, tt := range tests {
		args := append([]string{"trace", "-c", config}, tt.args...)
		status, _, stderr := haldir(args...)
		if status != exitUsage || strings.TrimSpace(stderr) != tt.want {
			t.Errorf("%v: status %d, %q, want %d and %q", tt.args, status, stderr, exitUsage, tt.want)
		}
	}
}

// dial repeatedly connects from a station until the test ends.
func (s *segment) dial(from *testenv.Netns, to string) {
	s.t.Helper()
	stop := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(50 * time.Millisecond)
		defer ticker.Stop()
		for {
			from.Do(s.t, func() {
				if conn, err := net.DialTimeout("tcp", to, time.Second); err == nil {
					_ = conn.Close()
				}
			})
			select {
			case <-ticker.C:
			case <-stop:
				return
			}
		}
	}()
	s.t.Cleanup(func() {
		close(stop)
		<-ended
	})
}

func TestTraceLiveCapturesBothDirections(t *testing.T) {
	s := newSegment(t, webCluster)
	client := s.addStation(0x77, "192.0.2.77/24")
	s.inside(s.ns, func() error { return testenv.SetUp("br0", "192.0.2.100/24") })
	s.dial(client, "192.0.2.100:80")
	log, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	cmd, _ := s.command(nil, "trace", "-c", s.config, "--run-dir", s.runDir,
		"192.0.2.77", "192.0.2.100:80", "--live", "--count", "4", "--json")
	cmd.Stdout = log
	cmd.Stderr = nil
	s.ns.Do(t, func() { err = cmd.Start() })
	if err != nil {
		t.Fatal(err)
	}
	killTimer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("haldir trace: %v", err)
	}
	text, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	var in, out int
	for line := range strings.Lines(string(text)) {
		var f trace.Frame
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		fromClient := !f.Out && f.SourceMAC == "02:00:00:00:00:77"
		toClient := f.Out && f.DestinationMAC == "02:00:00:00:00:77"
		switch {
		case f.Interface != "br0":
			t.Errorf("frame on %s, want only br0", f.Interface)
		case fromClient && f.Flags == "SYN" && f.To == "this host, br0":
			in++
		case toClient && f.Flags == "ACK RST": // no program listens
			out++
		default:
			t.Errorf("frame %+v", f)
		}
	}
	if in != 2 || out != 2 {
		t.Errorf("%d frames in, %d out, want 2 and 2:\n%s", in, out, text)
	}
	status, output := s.trace("192.0.2.78", "192.0.2.100:80", "--live", "--timeout", "1s")
	if status != exitProblem || !strings.Contains(output, "no frame from 192.0.2.78 to 192.0.2.100:80 was captured") {
		t.Errorf("another client: status %d, output %q", status, output)
	}
}

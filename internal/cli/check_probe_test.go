package cli_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/cli/render"
)

// writeProbeConfig returns the path of a configuration whose real server is a port of this host.
func writeProbeConfig(t *testing.T, port int, more string) string {
	t.Helper()
	const format = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.11"
weight = 3
[service.real.check]
address = "127.0.0.1"
port = %d
%s`
	web := fmt.Sprintf(format, port, more)
	return writeConfig(t, router+web)
}

func listeningPort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

func TestCheckProbeShowsPools(t *testing.T) {
	port := listeningPort(t)
	good := writeProbeConfig(t, port, "")
	status, stdout, stderr := haldir("check", "--probe", "-c", good, "--node", "lvs1")
	if status != exitDone || !strings.Contains(stdout, "192.0.2.11:80  in  weight 3  connected in ") {
		t.Errorf("status %d, output:\n%s%s", status, stdout, stderr)
	}
	bad := writeProbeConfig(t, port, `
[[service.real]]
address = "192.0.2.12"
[service.real.check]
address = "127.0.0.2" # where no server listens
`)
	status, stdout, stderr = haldir("check", "--probe", "-c", bad, "--node", "lvs1")
	if status != exitProblem || !strings.Contains(stdout, "192.0.2.12:80  out  weight 1  connection refused") {
		t.Errorf("status %d, output:\n%s%s", status, stdout, stderr)
	}
	status, stdout, _ = haldir("check", "--probe", "-c", bad, "--node", "lvs1", "--json")
	var report render.CheckReport
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		t.Fatalf("%v, output:\n%s", err, stdout)
	}
	if status != exitProblem || len(report.Pools) != 2 {
		t.Fatalf("status %d, output:\n%s", status, stdout)
	}
	c := report.Pools[1]
	refused := c.Health == healthcheck.Down && c.Checks[0].Reason == "connection refused"
	if !refused || c.Real.String() != "192.0.2.12:80" {
		t.Errorf("the second candidate is %+v", c)
	}
}

func TestCheckProbeRunsChecksWithSecrets(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Token") != "S3CR3T" {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("S3CR3T"), 0o600); err != nil {
		t.Fatal(err)
	}
	check := fmt.Sprintf("type = \"http\"\nheaders = { X-Token = { file = %q } }\n", file)
	port := server.Listener.Addr().(*net.TCPAddr).Port
	path := writeProbeConfig(t, port, check)
	status, stdout, stderr := haldir("check", "--probe", "-c", path, "--node", "lvs1")
	if status != exitDone || !strings.Contains(stdout, "192.0.2.11:80  in  weight 3") {
		t.Errorf("status %d, output:\n%s%s", status, stdout, stderr)
	}
}

func TestCheckProbeSkipsChecksThroughIPVS(t *testing.T) {
	path := writeConfig(t, router+`
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
real = [{ address = "192.0.2.11" }]
[service.check]
via = "vip"
`)
	status, stdout, _ := haldir("check", "--probe", "-c", path, "--node", "lvs1")
	const want = "unknown  weight 1  check cannot be made, this check needs the IPVS of a running director"
	if status != exitProblem || !strings.Contains(stdout, want) {
		t.Errorf("status %d, output:\n%s", status, stdout)
	}
}

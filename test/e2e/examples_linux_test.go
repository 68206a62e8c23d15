package e2e

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestExamplesFollowTheirServer runs each packaged example for a pair without IPVS, on nodes called lvs1 and
// lvs2. The address must move to the second node when the server of the first one fails.
func TestExamplesFollowTheirServer(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	tests := map[string]struct {
		nodes []string
		serve func(lan *network, node string) (fail func())
	}{
		"proxy-pair":     {[]string{"web1", "web2"}, (*network).startHAProxy},
		"kubernetes-api": {[]string{"master1", "master2"}, (*network).apiServer},
		"database-pair":  {[]string{"db1", "db2"}, (*network).patroni},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lan := newNetwork(t, "192.0.2.100")
			text, err := os.ReadFile("../../etc/examples/" + name + ".toml")
			if err != nil {
				t.Fatal(err)
			}
			adapt := strings.NewReplacer(
				test.nodes[0]+" ", "lvs1 ",
				test.nodes[1]+" ", "lvs2 ",
			)
			file := adapt.Replace(string(text))
			fail := test.serve(lan, "lvs1")
			if name == "database-pair" { // it has one leader
				lan.startHaldir("lvs1", file)
				lan.startHaldir("lvs2", file)
				lan.awaitHolder("lvs1", "lvs2")
				fail()
				test.serve(lan, "lvs2")
				lan.awaitHolder("lvs2", "lvs1")
				return
			}
			test.serve(lan, "lvs2")
			lan.startHaldir("lvs1", file)
			lan.awaitHolder("lvs1", "lvs2")
			lan.startHaldir("lvs2", file)
			fail()
			lan.awaitHolder("lvs2", "lvs1")
		})
	}
}

// In the worst case, only the master's API server notices that etcd has stalled.
func TestKubernetesExampleRidesOutAShortEtcdStall(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	lan := newNetwork(t, "192.0.2.100")
	var stalled atomic.Bool
	var failedChecks atomic.Int32
	readyz := func(w http.ResponseWriter, r *http.Request) {
		excluded := r.URL.Query()["exclude"]
		checksEtcd := !slices.Contains(excluded, "etcd") || !slices.Contains(excluded, "etcd-readiness")
		if checksEtcd && stalled.Load() {
			failedChecks.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	lan.serve("lvs1", ":6443", http.HandlerFunc(readyz)).StartTLS()
	lan.apiServer("lvs2")
	example := testenv.Page(t, "etc/examples/kubernetes-api.toml")
	file := strings.NewReplacer("master1 ", "lvs1 ", "master2 ", "lvs2 ").Replace(example)
	lan.startHaldir("lvs1", file)
	lan.startHaldir("lvs2", file)
	lan.awaitHolder("lvs1", "lvs2")

	stalled.Store(true)
	testenv.Await(t, "five checks to fail", func() bool { return failedChecks.Load() >= 5 })
	lan.awaitHolder("lvs1", "lvs2")

	lan.awaitHolder("lvs2", "lvs1") // if the stall lasts, the VIP does move
}

// TestREADMEFollowsAnsweringProxy runs the first file of the README. The address must move when HAProxy runs on the
// first node, but listens only on that node's own address, so that clients are refused. When HAProxy dies on the
// second node too, the address stays, and the status names what to start.
func TestREADMEFollowsAnsweringProxy(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	text, err := os.ReadFile("../../README.md")
	testenv.Must(t, err)
	_, file, _ := strings.Cut(string(text), "```toml\n")
	file, _, _ = strings.Cut(file, "```")
	file = strings.NewReplacer("web1 ", "lvs1 ", "web2 ", "lvs2 ", "\nhmac", "\n#hmac").Replace(file) // no pair key
	end := lan.startHAProxy("lvs1")
	kill := lan.startHAProxy("lvs2")
	lan.startHaldir("lvs1", file)
	lan.awaitHolder("lvs1", "lvs2")
	lan.startHaldir("lvs2", file)
	awaitStatus := func(want string) {
		t.Helper()
		for _, node := range []string{"lvs1", "lvs2"} {
			lan.Await(node+" to report "+want, func() (string, bool) {
				out, _ := lan.hosts[node].Try("haldir status") // it fails unless the pair is well
				return out, strings.HasPrefix(out, want)
			})
		}
	}
	awaitStatus("OK: lvs1 serves, lvs2 can take over.")
	end()
	onlyOwnAddress := strings.Replace(haproxyText, "*:80", "192.0.2.1:80", 1)
	end = lan.runHAProxy("lvs1", onlyOwnAddress)
	lan.awaitHolder("lvs2", "lvs1")
	awaitStatus("Not redundant: lvs2 serves, " +
		"but port 80 is down on lvs1. " +
		"Remedy: start or fix the service for port 80 on lvs1")

	kill()
	awaitStatus("Not served: lvs2 holds 192.0.2.100, " +
		"but process haproxy is down there. " +
		"Remedy: start haproxy on lvs2")
	if !lan.holdsAlone("lvs2", "lvs1") {
		t.Error("the address did not stay on lvs2")
	}
	lan.startHAProxy("lvs2")
	awaitStatus("Not redundant: lvs2 serves, but port 80 is down on lvs1.")
	end()
	lan.startHAProxy("lvs1")
	awaitStatus("OK: lvs2 serves, lvs1 can take over.")
	lan.hosts["lvs2"].Run("haldir failback")
	lan.awaitHolder("lvs1", "lvs2")
	awaitStatus("OK: lvs1 serves, lvs2 can take over.")
}

// TestExampleOfFirewalls moves both addresses when the inner link of the first firewall fails, and runs the
// program that changes the role of conntrackd.
func TestExampleOfFirewalls(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	text := testenv.Page(t, "etc/examples/firewall-pair.toml")
	text = strings.ReplaceAll(text, `"192.0.2.1"`, `"192.0.2.3"`) // the client stands in for the provider's router
	for i, node := range []string{"lvs1", "lvs2"} {
		h := lan.hosts[node].Plug("eth1", "inner", fmt.Sprintf("10.0.0.%d/24", i+2))
		h.Sysctl("1", "ipv4/ip_forward")
		script := fmt.Sprintf("#!/bin/sh\necho $1 >> %s/%s.told\n", lan.dir, node)
		h.Write("/etc/conntrackd/primary-backup.sh", script, 0o700)
		lan.startHaldir(node, strings.NewReplacer("fw1 ", "lvs1 ", "fw2 ", "lvs2 ").Replace(text))
	}
	awaitHook := func(node, last string) {
		t.Helper()
		testenv.Await(t, node+" to run the program for "+last, func() bool {
			text, _ := os.ReadFile(filepath.Join(lan.dir, node+".told"))
			return strings.HasSuffix(string(text), last+"\n")
		})
	}
	lan.awaitHolder("lvs1", "lvs2")
	awaitHook("lvs1", "primary")
	awaitHook("lvs2", "backup")
	lan.hosts["lvs1"].Run("ip link set eth1 down")
	lan.awaitHolder("lvs2", "lvs1")
	awaitHook("lvs2", "primary")
	awaitHook("lvs1", "fault")
}

// TestExampleOfACloud runs the packaged example with an imitated cloud, which refuses the first request. The floating
// IP must move to the second node when HAProxy ends on the first one.
func TestExampleOfACloud(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "curl", "curl")
	lan := newNetwork(t, "203.0.113.10")
	text := testenv.Page(t, "etc/examples/cloud-pair.toml")
	c := &cloud{owner: "null", errors: []int{http.StatusTooManyRequests}}
	var fail func()
	for _, node := range []string{"lvs1", "lvs2"} {
		api := lan.serve(node, "127.0.0.1:0", http.HandlerFunc(c.hetzner))
		api.Start()
		settings := settingsOf("hetzner-address", api.URL)
		settings = strings.Replace(settings, "192.0.2.100", "203.0.113.10", 1)
		end := lan.startHAProxy(node)
		if node == "lvs1" {
			fail = end
		}
		lan.hosts[node].Write("/etc/haldir/cloud", settings, 0o600)
		lan.hosts[node].Run("cp -r '" + testenv.Path(t, "etc/cloud") + "' /var/lib/cloud")
		adapt := strings.NewReplacer(
			"web1 ", "lvs1 ",
			"web2 ", "lvs2 ",
			"/usr/lib/haldir", "/var/lib/cloud",
			`"enp7s0"`, `"eth0"`,
			"10.0.0.2", "192.0.2.1",
			"10.0.0.3", "192.0.2.2",
		)
		lan.startHaldir(node, adapt.Replace(text))
		lan.awaitHolder("lvs1", "lvs2")
	}
	awaitOwner := func(server string) {
		t.Helper()
		testenv.Await(t, "the floating IP to belong to "+server, func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.owner == server
		})
	}
	lan.awaitHolder("lvs1", "lvs2")
	awaitOwner("42")
	fail()
	lan.awaitHolder("lvs2", "lvs1")
	awaitOwner("43")
}

// writeHAProxyConfig writes the configuration of an HAProxy that answers each request with status 200.
func (lan *network) writeHAProxyConfig(node string) string {
	lan.Helper()
	return lan.write(node+".cfg", haproxyText)
}

const haproxyText = `defaults
 mode http
 timeout connect 1s
 timeout client 1s
 timeout server 1s
frontend web
 bind *:80
 http-request return status 200
`

// startHAProxy runs HAProxy on a node.
func (lan *network) startHAProxy(node string) func() {
	lan.Helper()
	return lan.runHAProxy(node, haproxyText)
}

func (lan *network) runHAProxy(node, config string) func() {
	lan.Helper()
	testenv.Program(lan, "haproxy", "haproxy")
	return lan.hosts[node].Start("haproxy -db -f " + lan.write(node+".cfg", config)).Kill
}

// apiServer answers GET /readyz as kube-apiserver does, which accepts no plain HTTP.
func (lan *network) apiServer(node string) func() {
	server := lan.server(node, 6443, "/readyz")
	server.StartTLS()
	return server.Close
}

// patroni answers GET /primary as Patroni does on the leader.
func (lan *network) patroni(node string) func() {
	lan.server(node, 5432, "/").Start() // in place of PostgreSQL
	server := lan.server(node, 8008, "/primary")
	server.Start()
	return server.Close
}

// server returns a server on a node that answers a path with status 200.
func (lan *network) server(node string, port int, path string) *httptest.Server {
	lan.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+path, func(http.ResponseWriter, *http.Request) {})
	return lan.serve(node, fmt.Sprint(":", port), mux)
}

// serve returns a server that listens on a node.
func (lan *network) serve(node, address string, handler http.Handler) *httptest.Server {
	lan.Helper()
	server := httptest.NewUnstartedServer(handler)
	_ = server.Listener.Close()
	server.Listener = lan.hosts[node].Listen(address)
	server.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	lan.Cleanup(server.Close)
	return server
}

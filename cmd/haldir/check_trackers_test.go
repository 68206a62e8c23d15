package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/track"
)

func servers(all ...string) (out []facts.Server) {
	for _, s := range all {
		program, at, _ := strings.Cut(s, " ")
		out = append(out, facts.Server{Program: program, At: netip.MustParseAddrPort(at)})
	}
	return out
}

// The advice names what this host really runs.
func TestFailedTrackersAreExplained(t *testing.T) {
	check := func(kind string, port uint16) config.Tracker {
		return config.Tracker{Kind: config.TrackCheck, Subject: kind, Address: loopback, Check: &config.Check{Type: kind, Port: port}}
	}
	refused := healthcheck.Result{Reason: healthcheck.ReasonRefused, Detail: "from 127.0.0.1"}
	status := func(text string) healthcheck.Result {
		return healthcheck.Result{Reason: healthcheck.ReasonStatus, Detail: text}
	}
	host := servers("haproxy 192.0.2.100:80", "nginx 0.0.0.0:8080", "nginx [::]:8080", "sshd 0.0.0.0:22")
	for _, test := range []struct {
		name    string
		tracker config.Tracker
		result  healthcheck.Result
		want    string
	}{
		{"the virtual address", check("tcp", 80), refused, "tracker tcp fails here now: connection refused; haproxy listens only on 192.0.2.100:80: use bind *:80"},
		{"another port", check("tcp", 81), refused, "tracker tcp fails here now: connection refused; nothing listens on port 81, but nginx on port 8080"},
		{"a redirect", check("http", 80), status("status 302 to https://x/"), `tracker http fails here now: unexpected status, status 302 to https://x/: expect = { status = ["200-399"] }, or type = "tcp"`},
		{"TLS", check("http", 6443), status("status 400"), `tracker http fails here now: unexpected status, status 400: type = "https" if this server expects TLS`},
		{"a certificate", check("https", 6443), healthcheck.Result{Reason: healthcheck.ReasonCertificate, Detail: "for other names"},
			"tracker https fails here now: certificate refused, for other names: sni with a name in the certificate, ca with the file of its issuer, or skip_verify = true"},
		{"a misspelt process", config.Tracker{Kind: config.TrackProcess, Subject: "haprox"}, healthcheck.Result{Reason: "process not running", Detail: "0 of 1"},
			`no process "haprox" runs here: did you mean "haproxy"?`},
		{"a process outside the container", config.Tracker{Kind: config.TrackProcess, Subject: "haproxy"}, healthcheck.Result{Reason: "process not running", Detail: "0 of 1; " + track.OnlyContainer},
			`no process "haproxy" runs here: ` + track.OnlyContainer},
		{"too few processes", config.Tracker{Kind: config.TrackProcess, Subject: "named"}, healthcheck.Result{Reason: "process not running", Detail: "1 of 2"},
			"tracker process named fails here now: process not running, 1 of 2"},
		{"a process with arguments", config.Tracker{Kind: config.TrackProcess, Subject: "named -u bind"}, healthcheck.Result{Reason: "process not running", Detail: "0 of 1"},
			"tracker process named -u bind fails here now: process not running, 0 of 1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := describeFailure(test.tracker, test.result, host); got != test.want {
				t.Errorf("%s\nwant %s", got, test.want)
			}
		})
	}
}

func TestTrackersAreProposedForUsualServers(t *testing.T) {
	v := config.VRRP{Name: "edge", Priority: 100, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24")}}
	process := func(name string) func(*config.Config) {
		return func(c *config.Config) { c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackProcess, Subject: name}} }
	}
	for _, test := range []struct {
		name    string
		change  func(*config.Config)
		servers []facts.Server
		want    string
	}{
		{"on all addresses", nil, servers("sshd 0.0.0.0:22", "nginx 0.0.0.0:80"),
			`nginx listens on port 80 here, but nothing tells haldir whether it answers: add track = [{ check = { port = 80 }, every = "300ms" }]`},
		{"on the virtual address", nil, servers("haproxy 192.0.2.100:80"),
			`haproxy listens only on 192.0.2.100:80, so it cannot start on a node without that address: use bind *:80, and add track = [{ check = { port = 80 }`},
		{"elsewhere", nil, servers("haproxy 127.0.0.1:80", "sshd 0.0.0.0:22"), ""},
		{"checked", func(c *config.Config) {
			c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackCheck, Subject: "tcp", Address: loopback}}
		}, servers("nginx 0.0.0.0:80"), ""},
		{"only its process", process("nginx"), servers("nginx 0.0.0.0:80"), "nothing tells haldir whether it answers: add track"},
		{"a process on its own address", process("haproxy"), servers("haproxy 127.0.0.1:8404", "haproxy 192.0.2.1:80"),
			"haproxy listens only on 192.0.2.1:80: use bind *:80, and add track = [{ check = { port = 80 }"},
		{"a process on the virtual address", process("haproxy"), servers("haproxy 192.0.2.100:80"), ""},
		{"with a service", func(c *config.Config) { c.Services = []config.Service{{Name: "web", VRRP: "edge"}} }, servers("nginx 0.0.0.0:80"), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := &config.Config{VRRP: []config.VRRP{v}}
			if test.change != nil {
				test.change(c)
			}
			found := proposeTrackers(c, test.servers)
			if test.want == "" && len(found) > 0 || !strings.Contains(found.Error(), test.want) {
				t.Errorf("%v, want %q", found, test.want)
			}
		})
	}
}

// haldir check tries the trackers of a director on this host.
func TestCheckTriesTrackers(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	path := write(t, router+"track = [{ check = { port = "+port+" } }, { check = { port = "+port+`, address = "127.0.0.2" } }]`+"\n")
	want := "tracker tcp 127.0.0.1:" + port + " fails here now: connection refused; "
	status, out, errs := haldir("check", "-c", path, "--node", "lvs1")
	if status != exitDone || !strings.Contains(out, want) || !strings.Contains(out, " listens only on 127.0.0.2:"+port) || strings.Contains(out, "tracker tcp 127.0.0.2") {
		t.Errorf("exit status %d, %q, %q; want a warning about one tracker", status, out, errs)
	}
	if status, out, errs = haldir("check", "-c", path, "--node", "lvs1", "--probe"); status != exitDone || !strings.Contains(out, want) {
		t.Errorf("with --probe: exit status %d, %q, %q; want the same", status, out, errs)
	}
	if status, out, _ = haldir("check", "-c", path, "--node", "elsewhere"); status != exitDone || strings.Contains(out, "fails here") {
		t.Errorf("on another host: exit status %d, %q; want no trial", status, out)
	}
}

// haldir check runs the programs of the user only on request.
func TestCheckTriesScriptsOnRequest(t *testing.T) {
	testenv.Root(t)
	path := write(t, router+`track = [{ script = "/bin/false" }]`+"\n")
	for _, probe := range []bool{false, true} {
		status, out, errs := haldir("check", "-c", path, "--node", "lvs1", fmt.Sprintf("--probe=%v", probe))
		if status != exitDone || strings.Contains(out, "tracker script /bin/false fails here now: ") != probe {
			t.Errorf("with --probe=%v: exit status %d, %q, %q", probe, status, out, errs)
		}
	}
}

// haldir reload names the new and changed trackers that fail, and does not try those that the daemon has.
func TestReloadTriesNewTrackers(t *testing.T) {
	path := write(t, router+`track = [{ process = "no-such-program" }, { process = "nor-this-one" }, { process = "same" }, { process = "changed", at_least = 2 }]`+"\n")
	cfg, err := load.Files(path, load.Options{Node: "lvs1"})
	if err != nil {
		t.Fatal(err)
	}
	running := api.Status{
		Node: "lvs1", Config: api.ConfigStatus{Path: path},
		Routers: []api.RouterStatus{{Name: "edge", State: "master", Trackers: []api.TrackerStatus{
			{Name: "process nor-this-one"}, // as older daemons report it
			{Name: "process same", Target: cfg.VRRP[0].Track[2].Target()}, {Name: "process changed", Target: "track process changed #0a1b2c3d"},
		}}},
	}
	dir := serve(t, running, api.ReloadResult{Applied: true, Changes: []string{"one"}})
	want := "one\nno process \"changed\" runs here\nno process \"no-such-program\" runs here\n" +
		"this node is master of edge: its addresses move to another node if one is ready and does not have this problem\n" +
		"warning: " + path + `:3:13: vrrp "edge" interface = "lo": directors cannot have a virtual address on lo, which is for real servers ` +
		"(legal: an interface of a network, or a dummy interface (ip link add vip0 type dummy))\n"
	status, out, errs := haldir("reload", "--run-dir", dir)
	if status != exitDone || out != want {
		t.Errorf("exit status %d, %q, %q; want %q", status, out, errs, want)
	}
}

// A failing tracker that may be down on purpose takes the addresses from the last master too, so the reload warns of it.
func TestReloadNamesTheEffectOfFailingTracker(t *testing.T) {
	const drained = `track = [{ process = "no-such-program" }, { file = "/no/such/file" }]` + "\n"
	for _, test := range []struct{ name, keys, state, want string }{
		{"master", drained, "master", "this node is master of edge: it gives up its addresses, and no node has them while all have this problem"},
		{"keep_if_all_down", drained + "keep_if_all_down = true\n", "master",
			"this node is master of edge: its addresses move to another node if one is ready and does not have this problem"},
		{"backup", drained, "backup", ""},
		{"weight", `track = [{ file = "/no/such/file", weight = -60 }]` + "\n", "master", ""},
	} {
		running := api.Status{
			Node: "lvs1", Config: api.ConfigStatus{Path: write(t, router+test.keys)}, Routers: []api.RouterStatus{{Name: "edge", State: test.state}},
		}
		_, out, _ := haldir("reload", "--run-dir", serve(t, running, api.ReloadResult{Applied: true, Changes: []string{"one"}}))
		if got := regexp.MustCompile(`this node is master.*`).FindAllString(out, -1); strings.Join(got, "\n") != test.want {
			t.Errorf("%s: the output is %q, want %q in it", test.name, out, test.want)
		}
	}
}

// reconfigured also answers requests for a dry run.
type reconfigured struct{ still }

func (r reconfigured) Reconfigure(context.Context, api.ReconfigureRequest) (api.ReloadResult, error) {
	return r.result, nil
}

// haldir reload and its dry run show the warnings of haldir check. Without a daemon they name that command.
func TestReloadShowsWarnings(t *testing.T) {
	path := write(t, strings.Replace(router, "lvs2 = 100", "lvs2 = 150", 1))
	running := api.Status{Node: "lvs1", Config: api.ConfigStatus{Path: path}}
	dir := serveBackend(t, reconfigured{still{status: running, result: api.ReloadResult{Applied: true, Changes: []string{"one"}}}})
	for _, args := range [][]string{{"reload"}, {"reload", "--dry-run"}} {
		if status, out, errs := haldir(append(args, "--run-dir", dir)...); status != exitDone || !strings.Contains(out, "warning: ") || !strings.Contains(out, "the same priority as lvs1") {
			t.Errorf("%q: exit status %d, %q, %q; want a warning", args, status, out, errs)
		}
	}
	for _, command := range []string{"reload", "status"} {
		if _, _, errs := haldir(command, "--run-dir", t.TempDir()); !strings.Contains(errs, "haldir check says whether the configuration is valid") {
			t.Errorf("%s without a daemon: %q", command, errs)
		}
	}
}

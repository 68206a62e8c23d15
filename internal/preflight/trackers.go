package preflight

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// failedTracker is a tracker whose check failed when tryTrackers ran it on this host.
type failedTracker struct {
	router  string // the vrrp block that contains the tracker
	name    string
	tracker config.Tracker
	result  healthcheck.Result
}

// trialTimeout caps the timeout of each check that tryTrackers runs.
const trialTimeout = 2 * time.Second

// tryTrackers runs the check of each of this node's trackers that wanted selects, once, and returns those that fail.
// This lets an operator notice a misconfigured tracker before it changes a priority. Interface and service trackers are
// skipped, because they have no check.
func tryTrackers(ctx context.Context, cfg *config.Config, wanted func(config.Tracker) bool) []failedTracker {
	type use struct {
		router config.VRRP
		config.Tracker
	}
	uses := make(map[string]use)
	for v := range cfg.OnePerGroup(cfg.Blocks()) {
		for _, t := range cfg.Trackers(v) {
			_, known := uses[t.Target()]
			if t.Check != nil && !known && wanted(t) {
				uses[t.Target()] = use{router: v, Tracker: t}
			}
		}
	}

	var targets []healthcheck.Target
	for _, t := range desired.NewProbes(cfg).Targets {
		if _, used := uses[t.ID]; used {
			t.Timeout = min(t.Timeout, trialTimeout)
			targets = append(targets, t)
		}
	}

	runner := healthcheck.NewRunner(nil, slog.New(slog.DiscardHandler))
	servers := track.Servers{Publishes: facts.IsPublished}
	runner.Extend(servers.Types())
	var failed []failedTracker
	// An interrupted trial is inconclusive.
	_ = runner.Once(ctx, targets, func(t healthcheck.Target, r healthcheck.Result, _ time.Duration) {
		if r.Outcome != healthcheck.Fail {
			return
		}
		u := uses[t.ID]
		failed = append(failed, failedTracker{router: u.router.Name, name: u.Name(), tracker: u.Tracker, result: r})
	})
	slices.SortFunc(failed, func(a, b failedTracker) int {
		return cmp.Or(strings.Compare(a.router, b.router), strings.Compare(a.name, b.name))
	})
	return failed
}

// Misdirected returns a line that explains, with a remedy, that a tracker fails because its server only listens on a
// different address. onPort lists the servers on the tracker's port, with that server first.
func Misdirected(t config.Tracker, onPort []facts.Server) string {
	refused := healthcheck.Result{Reason: healthcheck.ReasonRefused}
	return describeFailure(t, refused, localServers{tcp: onPort, udp: onPort}) // they use the tracker's protocol
}

// TrackerExplainer explains why trackers fail on this host. The zero value is ready to use.
type TrackerExplainer struct {
	servers *localServers // listed when they're first needed
}

// Explain returns a line that says why a tracker is down and, if we know, how to fix it. v is the verdict of its check,
// if it has one.
func (e *TrackerExplainer) Explain(t config.Tracker, v healthcheck.Verdict) string {
	if t.Check == nil {
		return "tracker " + t.Name() + " is down on this host"
	}
	if e.servers == nil {
		servers, _ := readLocalServers() // only for better advice
		e.servers = &servers
	}
	return describeFailure(t, healthcheck.Result{Reason: v.Reason, Detail: v.Detail, StatusCode: v.StatusCode}, *e.servers)
}

// describeFailure returns a line that says why a tracker's check failed and, if we know, how to fix it.
func describeFailure(t config.Tracker, r healthcheck.Result, servers localServers) string {
	reason, remedy := explainFailure(t, r, servers)
	text := "tracker " + t.Name() + " is failing on this host: " + reason
	// If the tracker asks for more, the program may be running, but too few times or with different arguments.
	process, isProcess := processOf(t)
	if isProcess && process.AtLeast <= 1 && process.Arguments == "" {
		text = fmt.Sprintf("no process %q is running on this host", t.Subject)
	}
	return text + phrase.IfSet(": %s", remedy)
}

// processOf returns the process that a tracker looks for, or false if it isn't a process tracker.
func processOf(t config.Tracker) (p track.Process, isProcess bool) {
	if t.Kind != config.TrackProcess {
		return p, false
	}
	err := t.Check.Options.Decode(&p)
	return p, err == nil
}

// explainFailure returns why a tracker failed, and the remedy. It looks for clues in the list of servers on this host.
func explainFailure(t config.Tracker, r healthcheck.Result, servers localServers) (reason, remedy string) {
	reason = phrase.Join(string(r.Reason), r.Detail)
	redirect := r.StatusCode/100 == 3
	badRequest := r.StatusCode == http.StatusBadRequest
	process, isProcess := processOf(t)
	switch {
	case isProcess && process.SeesOnlyContainer():
		remedy = track.OnlyContainer
	case isProcess:
		programs := slicesx.Map(servers.tcp, func(s facts.Server) string { return s.Program })
		names := slicesx.Filter(programs, func(name string) bool { return name != "" })
		slices.Sort(names)
		near := spelling.Nearest(t.Subject, slices.Compact(names))
		if near != t.Subject {
			remedy = phrase.IfSet("did you mean %q?", near)
		}
	case t.Kind != config.TrackCheck || !t.Address.IsLoopback(): // the other remedies are for checks of this host
	case r.Reason == healthcheck.ReasonRefused:
		clue, advice := findServer(t, servers)
		return string(r.Reason) + clue, advice
	case redirect && t.Check.Type != "grpc":
		remedy = `to accept redirects, set expect = { status = ["200-399"] }, or use type = "tcp"`
	case badRequest && t.Check.Type == "http":
		remedy = `use type = "https" if this server expects TLS`
	case r.Reason == healthcheck.ReasonCertificate:
		remedy = "set sni to a name in the certificate, set ca to its issuer's PEM file, or set skip_verify = true"
	}
	return reason, remedy
}

// findServer looks for the server that a tracker was meant to check, after its connection was refused. It prefers a
// server on the same port at another address, then one on the same port with the other protocol. Otherwise it names
// well-known servers on other ports. clue is text to append to the failure's reason, and remedy may be empty.
func findServer(t config.Tracker, servers localServers) (clue, remedy string) {
	port := t.Check.Port
	protocol, candidates := "TCP", servers.tcp
	otherProtocol, others := "UDP", servers.udp
	switchProtocol := `use a UDP check (type = "udp" or "dns") or a process tracker`
	if usesUDP(t.Check) {
		protocol, candidates = "UDP", servers.udp
		otherProtocol, others = "TCP", servers.tcp
		switchProtocol = `use a TCP check, such as type = "tcp"`
	}

	missed := slicesx.Filter(candidates, func(s facts.Server) bool { return s.At.Port() == port && !s.Accepts(t.Address) })
	if len(missed) > 0 {
		s, found := slicesx.Find(missed, IsProxy) // its real server may use the same port
		if !found {
			s = missed[0]
		}
		clue = "; " + ListensOnly(s.Program, s, candidates)
		remedy = HowToListen(s, t.Address, candidates)
		if staysBound := len(OthersOnPort(s, candidates)) > 0; staysBound && servers.bindsOnlyLocal(s.At.Addr()) {
			remedy += fmt.Sprintf(", and set %s = 1 so that it can bind the VIP on the backup", nonlocalBind(s.At.Addr()))
		}
		if s.Program != "" && !usualServers[s.Program] { // it may be the real server of a proxy that isn't running
			remedy = "if that's the server to track, " + remedy
		}
		return clue, remedy
	}

	var elsewhere []string
	for _, s := range candidates {
		if usualServers[s.Program] && s.Accepts(t.Address) {
			elsewhere = append(elsewhere, fmt.Sprintf("%s listens on port %d", s.Program, s.At.Port()))
		}
	}

	clue = fmt.Sprintf("; nothing listens on %s port %d", protocol, port)
	if s, found := slicesx.Find(others, func(s facts.Server) bool { return s.At.Port() == port }); found {
		clue += fmt.Sprintf(", but %s listens on %s port %d", cmp.Or(s.Program, "a server"), otherProtocol, port)
		return clue, switchProtocol
	}
	elsewhere = slices.Compact(elsewhere)
	const maxExamples = 3
	if len(elsewhere) > maxExamples {
		elsewhere = elsewhere[:maxExamples]
	}
	examples := phrase.Join(elsewhere...)
	clue += phrase.IfSet(", but %s", examples)
	return clue, ""
}

// usesUDP reports whether a check talks to its server over UDP.
func usesUDP(c *config.Check) bool {
	var dns healthcheck.DNS
	dnsOverTCP := c.Options.Decode(&dns) == nil && dns.TCP
	return c.UsesUDP() && !dnsOverTCP
}

// usualServers are programs that often serve clients at a VIP.
var usualServers = map[string]bool{
	"haproxy": true, "nginx": true, "apache2": true, "httpd": true, "envoy": true,
	"traefik": true, "caddy": true, "varnishd": true, "squid": true, "lighttpd": true,
	"kube-apiserver": true, "postgres": true, "pgbouncer": true, "mysqld": true, "mariadbd": true,
	"proxysql": true, "redis-server": true, "valkey-server": true, "mongod": true, "vault": true,
}

// proposeTrackers returns a warning for each block whose server on this host isn't checked by any tracker or service.
// Without a check, the VIPs would stay on a node whose server doesn't answer.
func proposeTrackers(cfg *config.Config, servers localServers) (found config.Diagnostics) {
	for _, v := range cfg.Blocks() {
		if !needsTracker(cfg, v) {
			continue
		}
		if text := proposeTracker(cfg, v, servers); text != "" {
			found = append(found, cfg.AboutVRRP(v.Name, text, ""))
		}
	}
	return found
}

// needsTracker reports whether this node runs a block, and has no check that shows whether its clients are served.
func needsTracker(cfg *config.Config, v config.VRRP) bool {
	return v.RunsHere() && !cfg.KnowsServers(v)
}

// proposeTracker returns advice on which tracker to add to a block, and on any change that its server needs for that.
// It returns "" if there's nothing to suggest.
func proposeTracker(cfg *config.Config, v config.VRRP, servers localServers) string {
	s, found := serverOfBlock(cfg, v, servers.tcp)
	if !found && cfg.IsAnycast(v.Name) {
		return `without a service or a tracker, haldir can't tell whether this node is serving: ` +
			`add a tracker for its server, such as { check = { port = 80 }, every = "300ms" }`
	}
	if !found {
		return ""
	}

	port := s.At.Port()
	checkPort := addTracker(v, fmt.Sprintf(`{ check = { port = %d }, every = "300ms" }`, port))
	if s.Accepts(loopback) {
		return fmt.Sprintf("%s listens on port %d, but no tracker checks whether it answers: %s",
			s.Program, port, checkPort)
	}

	problem := ListensOnly(s.Program, s, servers.tcp)
	sharesPort := len(OthersOnPort(s, servers.tcp)) > 0
	checkProcess := addTracker(v, fmt.Sprintf(`{ process = %q }`, s.Program))
	switch bound := s.At.Addr(); {
	case !acceptsVIP(s, v) && sharesPort && len(v.VIPs()) > 0:
		return problem + ": " + HowToListen(s, v.VIPs()[0], servers.tcp)
	case !acceptsVIP(s, v):
	case tracksProcess(cfg, v, s.Program):
		return "" // a port check can't reach a server that binds only the VIP
	case !servers.bindsOnlyLocal(bound):
		return problem + ", where a port check can't reach it: unless a script already checks it, " + checkProcess
	case sharesPort:
		return fmt.Sprintf("%s%s: set %s = 1, and %s", problem, cannotStart, nonlocalBind(bound), checkProcess)
	default:
		problem += cannotStart
	}
	return fmt.Sprintf("%s: %s, and %s", problem, HowToListen(s, loopback, servers.tcp), checkPort)
}

const cannotStart = ", so it can't start on a node that doesn't hold the VIP"

// addTracker returns the advice to add a tracker to a block.
func addTracker(v config.VRRP, tracker string) string {
	if len(v.Track) > 0 { // a second track setting would be an error
		return "add " + tracker + " to track"
	}
	return "add track = [" + tracker + "]"
}

// serverOfBlock guesses which server on this host is meant for a block's clients. It prefers a well-known server that
// accepts connections to one of the VIPs.
func serverOfBlock(cfg *config.Config, v config.VRRP, servers []facts.Server) (server facts.Server, found bool) {
	for _, s := range servers {
		if usualServers[s.Program] && acceptsVIP(s, v) {
			return s, true
		}
	}
	// Otherwise take a tracked program, even if clients do not reach it.
	for _, s := range servers {
		meantForClients := !s.At.Addr().IsLoopback() && s.At.Port() != bgpPort
		if meantForClients && tracksProcess(cfg, v, s.Program) {
			return s, true
		}
	}
	return facts.Server{}, false
}

// acceptsVIP reports whether a server accepts connections to any of a block's VIPs.
func acceptsVIP(s facts.Server, v config.VRRP) bool { return slices.ContainsFunc(v.VIPs(), s.Accepts) }

// tracksProcess reports whether a block has a process tracker for a program.
func tracksProcess(cfg *config.Config, v config.VRRP, program string) bool {
	return slices.ContainsFunc(cfg.Trackers(v), func(t config.Tracker) bool {
		tracked, _, _ := strings.Cut(t.Subject, " ")
		return t.Kind == config.TrackProcess && tracked == program
	})
}

// bgpPort is the port of a routing daemon. Such a daemon may be tracked, but doesn't serve clients.
const bgpPort = 179

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Trackers tries each tracker once, and returns warnings about those that fail and about servers that no tracker
// checks. It does nothing unless this host could be one of the config's nodes. Trackers that run a script are only
// tried if withPrograms is set. After an error the warnings are still valid, but give less advice.
func Trackers(ctx context.Context, cfg *config.Config, withPrograms bool) (warnings config.Diagnostics, err error) {
	canRun := func(v config.VRRP) bool {
		_, err := net.InterfaceByName(v.Interface)
		return v.RunsHere() && err == nil
	}
	isDirector := slices.ContainsFunc(cfg.VRRP, canRun) || len(cfg.Anycast) > 0
	if !isDirector {
		return nil, nil
	}
	wanted := func(t config.Tracker) bool {
		return withPrograms || t.Check.Type != "exec"
	}
	// It's normal for a replica not to be the leader.
	notLeader := func(f failedTracker) bool { return f.result.Reason == healthcheck.ReasonNotLeader }
	failed := slices.DeleteFunc(tryTrackers(ctx, cfg, wanted), notLeader)
	if len(failed) == 0 && !slices.ContainsFunc(cfg.Blocks(), func(v config.VRRP) bool { return needsTracker(cfg, v) }) {
		return nil, nil
	}

	servers, err := readLocalServers()
	if err != nil {
		err = fmt.Errorf("listing the servers on this host: %w", err)
	}
	for _, f := range failed {
		isItsProcess := func(other failedTracker) bool {
			return other.router == f.router && other.tracker.OfProxy && other.tracker.Kind == config.TrackProcess
		}
		if f.tracker.OfProxy && f.tracker.Kind == config.TrackCheck && slices.ContainsFunc(failed, isItsProcess) {
			continue // one warning is enough for a proxy that isn't running
		}
		warnings = append(warnings, cfg.AboutVRRP(f.router, describeFailure(f.tracker, f.result, servers), ""))
	}
	return append(warnings, proposeTrackers(cfg, servers)...), err
}

package acceptance

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// loggedOnly is the verdict of a node that isn't polled. Its log stands in for its status and its metrics.
const loggedOnly = "(not polled)"

// read asks each node that runs haldir, as a monitoring system would, and records the answers.
func (s *site) read() (readings []judge.Reading) {
	for _, h := range s.nodes() {
		if !h.haldir.Running() {
			continue
		}
		r := judge.Reading{At: s.recorder.now(), Node: h.Name, Started: s.recorder.at(h.haldir.Started)}
		if h.unpolled {
			r.Log = claimOfLog(s.recorder.lastVerdict(h.Name))
			r.Status, r.Metrics, r.Verdict = r.Log, r.Log, loggedOnly
			r.OK = r.Log == judge.Redundant
		} else {
			r.Status, r.Verdict = h.checkStatus()
			r.OK = strings.HasPrefix(r.Verdict, "OK") || (s.mayFlap && h.onlyFlaps())
			r.Metrics = claimOfMetrics(h.scrape())
			r.Log = claimOfLog(s.recorder.lastVerdict(h.Name))
		}
		if s.chats() {
			r.Chat = h.chat.claimSince(r.Started)
		}
		readings = append(readings, r)
	}
	s.recorder.with(func(record *judge.Record) { record.Readings = append(record.Readings, readings...) })
	return readings
}

func (h *host) checkStatus() (claim judge.Claim, verdict string) {
	out, err := h.TryProgram("haldir", "status", "--check")
	verdict, _, _ = strings.Cut(out, "\n")
	verdict, _, _ = strings.Cut(verdict, " | ") // the performance data follow
	const warning, critical = 1, 2
	withProblem := strings.HasPrefix(verdict, "Warning") || strings.HasPrefix(verdict, "Redundant")
	switch status := testsite.ExitStatus(err); {
	case status == 0, status == warning && withProblem:
		return judge.Redundant, verdict
	case status == warning:
		return judge.Served, verdict
	case status == critical:
		return judge.NotServed, verdict
	}
	return judge.Unknown, verdict
}

// onlyFlaps reports whether flapping is the only problem of a redundant pair.
func (h *host) onlyFlaps() bool {
	out, _ := h.TryProgram("haldir", "status", "--json") // a problem makes it exit with 1
	var status api.Status
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&status); err != nil {
		return false
	}
	oneProblem := status.Pair.State == api.PairOK && len(status.Problems) == 1
	return oneProblem && strings.Contains(status.Problems[0], "is flapping")
}

// scrape returns the metrics, or nothing if haldir does not answer.
func (h *host) scrape() string {
	address := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), h.site.config.API.Listen.Port())
	dial := func(context.Context, string, string) (net.Conn, error) {
		return h.Dial(net.Dialer{Timeout: dialTimeout}, "tcp", address.String())
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}
	scraper := http.Client{Transport: transport, Timeout: testenv.Patience}
	response, err := scraper.Get("http://" + address.String() + "/metrics")
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // a part of the metrics may lack the claim
	return string(text)
}

func claimOfMetrics(text string) judge.Claim {
	has := func(sample string) bool { return strings.Contains(text, "\n"+sample+"\n") }
	switch {
	case has("haldir_served 0"):
		return judge.NotServed
	case !has("haldir_served 1"):
		return judge.Unknown
	case has("haldir_redundant 1"):
		return judge.Redundant
	}
	return judge.Served
}

var loggedState = regexp.MustCompile(` state=("[^"]*"|\S+)`)

func claimOfLog(line string) judge.Claim {
	found := loggedState.FindStringSubmatch(line)
	if found == nil {
		return judge.Unknown
	}
	return claimOfState(strings.Trim(found[1], `"`))
}

func claimOfState(state string) judge.Claim {
	switch state {
	case "cut off":
		return judge.Unknown
	case "not served":
		return judge.NotServed
	case "ok", "differs":
		return judge.Redundant
	}
	return judge.Served
}

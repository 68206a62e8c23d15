package pairverdict

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// repairOf returns advice on fixing whatever keeps the node n from serving r. server is true if the only thing to start
// or fix is a tracked server, such as a proxy. The advice never refers to the local node's status, which the operator
// has just read.
func repairOf(r eligibility.Router, member eligibility.Member, n eligibility.Node) (step string, server bool) {
	details := "; haldir status there shows the details"
	if n.Here {
		details = ""
	}
	lacksInterface := len(member.Interfaces) > 0
	if lacksInterface {
		// Changing the name on that node alone would make the configs differ. The check knows the template that fits both.
		const advice = "if the name is wrong, run haldir check --director on %s (which has %s) to see what to write " +
			"instead; otherwise set up %s"
		return fmt.Sprintf(advice, member.Node, phrase.Few(member.Interfaces), member.Ineligible.Subjects.First()), false
	}
	if step := repairResource(member); step != "" {
		return step, false
	}
	if member.Lack.Is(hindrance.ServerDown, hindrance.ServerNeverUp) {
		if refusesCertificates(r, member, n) {
			const advice = "fix the TLS certificate that the tracker refuses on %s, or set ca or sni in its check%s"
			return fmt.Sprintf(advice, member.Node, details), true
		}
		return startServers(r, member), true
	}
	if member.Lack.Is(hindrance.Hangs) {
		const advice = "check whether the server on %s has reached a connection limit, such as HAProxy's maxconn, " +
			"and restart it if it hangs"
		return fmt.Sprintf(advice, member.Node), true
	}
	cause := cmp.Or(member.Lack, member.MissingAddress, member.Ineligible)
	what := cmp.Or(cause.String(), "it is not taking part in the election")
	step = fmt.Sprintf("fix the problem on %s: %s%s", member.Node, what, details)
	if lacksNothing(member) && keptOutByOperator(r, member) {
		step = fmt.Sprintf("unless you took %s out of service on purpose, find out why %s there%s",
			member.Node, member.Ineligible.String(), details)
	}
	if t := r.Tracker(cause.Subjects.First()); t.Kind == config.TrackScript && !t.Leader && !member.Master {
		step = "if the script only succeeds on a primary, add leader = true to its tracker; otherwise, " + step
	}
	return step, false
}

// keptOutByOperator reports whether a node is kept out of the election by a file, number or script tracker. Operators
// use those to take a node out of service on purpose.
func keptOutByOperator(r eligibility.Router, member eligibility.Member) bool {
	name := member.Ineligible.Subjects.First()
	kind := r.Tracker(name).Kind
	return kind == config.TrackFile || kind == config.TrackNumber || kind == config.TrackScript
}

// refusesCertificates reports whether the servers that count as down on a node are all running, and their trackers
// fail only because of a certificate.
func refusesCertificates(r eligibility.Router, member eligibility.Member, n eligibility.Node) bool {
	names := member.Lack.Subjects.All()
	hasOtherCause := func(name string) bool { return !slices.Contains(n.BadCertificates, r.Tracker(name).Target()) }
	return len(names) > 0 && !slices.ContainsFunc(names, hasOtherCause)
}

// leaderPaths are the final elements of URL paths, such as /primary, whose check fails on a healthy replica.
var leaderPaths = []string{"primary", "leader", "master", "read-write"}

// startServers returns advice to start the tracked servers that are down on a node. If a backup's tracker looks like a
// leader check but lacks leader = true, it suggests that setting first.
func startServers(r eligibility.Router, member eligibility.Member) string {
	verb := "start "
	replica := false
	var servers []string
	for _, name := range member.Lack.Subjects.All() {
		t := r.Tracker(name)
		switch {
		case t.Kind == config.TrackProcess:
			servers = append(servers, t.Subject)
			continue
		case t.Check != nil && t.Check.Port != 0:
			servers = append(servers, fmt.Sprintf("the service for port %d", t.Check.Port))
		default:
			servers = append(servers, "the service that "+name+" checks")
		}
		verb = "start or fix " // the server might be running, but hang or give wrong answers
		checksLeadership := slices.Contains(leaderPaths, path.Base(t.Subject))
		replica = replica || checksLeadership
	}
	step := verb + phrase.And(servers) + " on " + member.Node
	switch {
	case replica && !member.Master && !member.Leader:
		return "if " + member.Node + " is a replica, add leader = true to the tracker; otherwise " + step
	case member.Lack.Is(hindrance.ServerNeverUp):
		return step + ", or fix the tracker"
	}
	return step
}

// repairResource returns advice for a node that has a problem with a systemd unit or a cloud address. It returns "" for
// any other problem.
func repairResource(member eligibility.Member) string {
	unit := member.Lack.Subjects.First()
	switch {
	case member.Lack.Is(hindrance.UnitStopped):
		return fmt.Sprintf("run systemctl start %s on %s", unit, member.Node)
	case member.Lack.Is(hindrance.UnitElsewhere):
		other := cmp.Or(member.Lack.Subjects.First(), "the other node")
		return fmt.Sprintf("stop the unit on %s with systemctl kill, or power off %s", other, other)
	case member.Lack.Is(hindrance.UnitFailed):
		return fmt.Sprintf("run systemctl status %s on %s to find the cause", unit, member.Node)
	case member.Lack.Is(hindrance.FailedBefore) && unit != "":
		return fmt.Sprintf("run systemctl status %s on %s to find the cause, fix it, then run haldir reload there",
			unit, member.Node)
	case member.Lack.Is(hindrance.FailedBefore):
		return fmt.Sprintf("fix the cause on %s, then run haldir reload there", member.Node)
	}
	return ""
}

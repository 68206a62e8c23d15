package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// evidence returns a sentence about the evidence that clients are served, or about why there is none. It is empty if
// the verdict already reports an outage or two masters, or if nothing is known. proven is true for evidence.
func (v *View) evidence(judged pairverdict.Verdict, facts eligibility.Facts) (text string, proven bool) {
	if !judged.Served || judged.State == api.PairTwoMasters {
		return "", false
	}
	var all clientwatch.Finding
	for i, block := range v.Config.VRRP {
		all = all.Add(v.Clients[block.Name])
		router := facts.Routers[i]
		master, found := slicesx.Find(router.Members, func(member eligibility.Member) bool {
			return member.Master && member.Node != v.Config.Node
		})
		if found && router.Unverified && v.Config.KnowsServers(block) {
			doubt := fmt.Sprintf("whether clients get answers: %s reports no evidence (haldir status there shows why)",
				master.Node)
			all = all.Add(clientwatch.Finding{Doubt: doubt})
		}
	}
	for _, block := range v.Config.Anycast {
		all = all.Add(v.Clients[block.Name])
	}
	switch {
	case all.Doubt != "":
		return "Not known " + all.Doubt + ".", false
	case all.Proof != "":
		age := max(0, v.Now.Sub(all.At))
		return fmt.Sprintf("Evidence: %s %v ago.", all.Proof, age.Round(time.Second)), true
	}
	return "", false
}

// listenerTraffic returns whether clients' recent connections to a listener completed or failed, or nil if nothing is
// known. If they fail and this host's firewall blocks them, the remedy is about the firewall.
func (v *View) listenerTraffic(s config.Service, listen netip.AddrPort) *api.TrafficStatus {
	seen := v.Traffic.Services[desired.ServiceKey(s, listen)]
	out := v.traffic(s, seen.Outcome, seen.Suspects...)
	if !out.Fails() {
		return out
	}
	if remedy, blocked := v.Traffic.Blocked(&s, listen); blocked {
		out.Remedy = remedy
	}
	return out
}

// serverTraffic is like listenerTraffic for one real server. It leaves out the failures if this host's firewall blocks
// the listener, because they then say nothing about the server.
func (v *View) serverTraffic(s config.Service, listen netip.AddrPort, server ipvsctl.DestKey) *api.TrafficStatus {
	o := v.Traffic.Services[desired.ServiceKey(s, listen)].Servers[server]
	if o.Failed > 0 {
		if _, blocked := v.Traffic.Blocked(&s, listen); blocked {
			o = clientwatch.Outcome{Completed: o.Completed}
		}
	}
	return v.traffic(s, o, server.Address)
}

// traffic converts the outcome of clients' connections to its API form, or returns nil if nothing is known. servers are
// the real servers that the remedy blames for any failures.
func (v *View) traffic(s config.Service, o clientwatch.Outcome, servers ...netip.Addr) *api.TrafficStatus {
	if o == (clientwatch.Outcome{}) {
		return nil
	}
	out := &api.TrafficStatus{Failed: o.Failed, Full: o.Full}
	if !o.Completed.IsZero() {
		age := api.Since(o.Completed, v.Now)
		out.Completed = &age
	}
	if o.Failed > 0 {
		out.Remedy = clientwatch.Remedy(s, o, servers...)
	}
	return out
}

// trafficProblems adds a problem for each real server at which clients' connections fail, and one if all of the
// service's real servers have reached their connection limit. what is the service's name in the text.
func trafficProblems(addf func(string, ...any), what string, s api.ServiceStatus) {
	if s.Traffic != nil && s.Traffic.Full {
		addf("%s: all real servers have reached their upper limit%s", what, phrase.Remedy(clientwatch.FullRemedy))
	}
	servers := slices.Clone(s.Real)
	if s.Sorry != nil {
		servers = append(servers, *s.Sorry)
	}
	failure := "client connections did not complete"
	if s.Protocol == "udp" {
		failure = "client datagrams got no reply"
	}
	for _, r := range servers {
		if r.Traffic.Fails() {
			addf("%s: real server %s: %d %s%s",
				what, r.Label(), r.Traffic.Failed, failure, phrase.Remedy(r.Traffic.Remedy))
		}
	}
}

package load

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const percentLegal = `a share from "1%" to "100%", or "0%" for never`

// percentage is the kind of a string such as "50%". It is stored as a uint8.
type percentage struct{}

func (percentage) legal() string { return percentLegal }

func (percentage) read(v value, into any) problem {
	if n, isNumber := v.node.Integer(); isNumber {
		prob := problem{message: "expected a share with a percent sign", legal: percentLegal}
		if 0 <= n && n <= 100 {
			prob.suggestion = fmt.Sprintf(`"%d%%"`, n)
		}
		return prob
	}
	if v.node.Kind != syntax.String {
		return v.typeProblem("a share", percentLegal, "")
	}
	digits, hasUnit := strings.CutSuffix(v.node.Text, "%")
	n, err := strconv.ParseUint(digits, 10, 8)
	switch {
	case err != nil || !hasUnit:
		return problem{message: "not a share", legal: percentLegal}
	case n > 100:
		return problem{message: "out of range", legal: percentLegal}
	default:
		return store(into, uint8(n))
	}
}

// checkPool checks the pool settings against the real servers and the scheduler.
func (doc *document) checkPool(b *serviceBlock) {
	if b.allRealsValid() {
		doc.checkQuorum(b)
	}
	startsSlowly := b.isSet("slow_start") && b.Pool.SlowStart != 0
	if !startsSlowly || !b.isSet("scheduler") {
		return
	}
	s := b.Scheduler
	switch {
	case slices.Contains([]string{"rr", "lc"}, s):
		doc.report.add(b.at("slow_start"), problem{
			message: fmt.Sprintf("no effect: scheduler %s ignores weights", s),
			legal:   "scheduler = " + strconv.Quote("w"+s),
		})
	case !slices.Contains(slowStartSchedulers(), s):
		doc.report.add(b.at("slow_start"), problem{
			message: fmt.Sprintf("with scheduler %s a changed weight moves clients to other servers", s),
			legal:   commaList(slowStartSchedulers()),
		})
	}
}

// withWeights maps each scheduler that ignores weights to a similar one that uses them.
var withWeights = map[string]string{"rr": "wrr", "lc": "wlc", "dh": "lblc"}

// warnWeights warns of different weights that have no effect.
func (doc *document) warnWeights(b *serviceBlock) {
	alternative, ignoresWeights := withWeights[b.Scheduler]
	poolUsesWeights := b.Pool.Quorum > 1 || b.Pool.Panic > 0
	if !ignoresWeights || poolUsesWeights {
		return
	}
	weighted := slicesx.Filter(b.Real, func(r config.Real) bool { return r.Weight > 0 })
	differs := func(r config.Real) bool { return r.Weight != weighted[0].Weight }
	if slices.ContainsFunc(weighted, differs) {
		doc.report.warn(b.at("scheduler"), problem{
			message:    "the real servers have different weights, which this scheduler ignores",
			suggestion: strconv.Quote(alternative),
		})
	}
}

// keepsFailedServers reports whether a failed server stays in the kernel's table, with weight 0.
func (b *serviceBlock) keepsFailedServers() bool {
	drains := b.Pool.OnFailure == config.DrainOnFailure && b.Protocol == "tcp" && b.Pool.Drain > 0
	return drains || b.Pool.OnFailure == config.QuiesceOnFailure
}

// warnStuckClients warns if a failed server stays in the kernel, and persistence keeps sending clients to it.
func (doc *document) warnStuckClients(b *serviceBlock) {
	if !b.keepsFailedServers() || !doc.config.KeepsClientsAtWeightZero(&b.Service) {
		return
	}
	howLong := "for as long as they keep trying"
	if b.Pool.OnFailure == config.DrainOnFailure {
		howLong = "for up to " + phrase.Duration(b.Pool.Drain, phrase.Exact)
	}
	doc.report.warn(b.at("on_failure"), problem{
		message: "with expire_quiescent_template = false, persistent clients stay on a failed server " + howLong +
			", even though other servers work",
		legal: `on_failure = "remove", or expire_quiescent_template = true in [ipvs]`,
	})
}

// warnRefusedClients warns if a failed server stays in the kernel, and the scheduler keeps choosing it.
func (doc *document) warnRefusedClients(b *serviceBlock) {
	if b.keepsFailedServers() && !config.AvoidsDrained(b.Scheduler) {
		doc.report.warn(b.at("on_failure"), problem{
			message: fmt.Sprintf("scheduler %s keeps choosing a failed server, "+
				"so new clients are refused although other servers work", b.Scheduler),
			legal: `on_failure = "remove", or scheduler = "lblc"`,
		})
	}
}

// slowStartSchedulers returns the schedulers that give a server connections in proportion to its weight.
func slowStartSchedulers() []string {
	return []string{"wrr", "wlc", "lblc", "lblcr", "sed", "nq", "twos"}
}

func (doc *document) checkQuorum(b *serviceBlock) {
	quorum := uint64(b.Pool.Quorum)
	hysteresis := uint64(b.Pool.Hysteresis)
	total := b.totalWeight()
	hasHysteresis := b.isSet("hysteresis") && hysteresis != 0
	switch {
	case b.isSet("quorum") && quorum > total:
		doc.report.add(b.at("quorum"), problem{
			message: fmt.Sprintf("the weights of all real servers are only %d: the quorum can never be met", total),
			legal:   fmt.Sprintf("1 to %d", total),
		})
	case !hasHysteresis || !b.valid("quorum"): // the remaining cases compare the two
	case hysteresis >= quorum:
		doc.report.add(b.at("hysteresis"), problem{
			message: fmt.Sprintf("not less than the quorum of %d, which could never be lost", quorum),
			legal:   fmt.Sprintf("0 to %d", quorum-1),
		})
	case quorum+hysteresis > total:
		spareWeight := total - quorum
		highestLegal := min(spareWeight, quorum-1)
		doc.report.add(b.at("hysteresis"), problem{
			message: fmt.Sprintf("the weights of all real servers are only %d: "+
				"a lost quorum of %d could never be regained",
				total, quorum),
			legal: fmt.Sprintf("0 to %d", highestLegal),
		})
	}
}

// finishSorry reads the sorry server, which must not be one of the real servers.
func (b *serviceBlock) finishSorry(h *host, reals map[netip.AddrPort]*realField) {
	serverAddress := parsed[netip.AddrPort]{realLegal, parseReal}
	f := b.table.read[netip.AddrPort]("sorry", serverAddress)
	if !f.good {
		return
	}
	server := &config.Real{Address: f.value.Addr(), Port: f.value.Port(), Weight: 1}
	sorry := &realField{place: f.place, Real: server}
	prob := b.finishReal(h, sorry)
	if !b.found.accept(f.place, prob) {
		return
	}
	for _, listen := range b.listen {
		at := b.inKernel(*sorry.Real, listen.at)
		if real, taken := reals[at]; taken {
			b.found.add(f.place, problem{
				message: fmt.Sprintf("%s is a real server of this service, at %s", at, real.relativeTo(f.place)),
				legal:   "a server that is not one of the real servers",
			})
			return
		}
	}
	b.sorry = sorry
	b.Pool.Sorry = sorry.Real
}

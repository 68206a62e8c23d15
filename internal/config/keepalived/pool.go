package keepalived

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
)

// maxWeight is the highest weight of haldir.
const maxWeight = math.MaxUint16

// pool translates weights, quorum, sorry server and the effect of failures. The argument sorry may be nil.
func (t *translator) pool(s *statement, svc *service, sorry *server) {
	quorum, hysteresis := t.quorum(s, svc.totalWeight())

	divisor := int64(1)
	for _, r := range svc.real {
		divisor = max(divisor, divideUp(r.weight, maxWeight))
	}
	for _, r := range svc.real {
		if r.weight > maxWeight {
			t.notes.differs(r.weightLine.Place, r.weightLine.text(),
				"is above %d, so the weights and the quorum of its service were divided by %d", maxWeight, divisor)
		}
		r.weight = divideUp(r.weight, divisor)
		t.setWeight(r)
		t.setThresholds(r)
	}
	total := svc.totalWeight()
	quorum = max(1, min(divideUp(quorum, divisor), total))
	if quorum != 1 {
		svc.set(s.Place, "quorum", strconv.FormatInt(quorum, 10))
	}
	if hysteresis /= divisor; hysteresis > 0 {
		t.setHysteresis(s.get("hysteresis"), svc, hysteresis, total-quorum, sorry != nil)
	}

	t.onFailure(s, svc)
	if sorry == nil {
		t.reportPanic(s, svc)
	}
	keeps := t.after(s, s.all("sorry_server"), "sorry_server", "sorry_server_inhibit")
	if sorry != nil {
		t.setSorry(svc, sorry, len(keeps) > 0)
	}
}

func divideUp(n, divisor int64) int64 { return (n + divisor - 1) / divisor }

func (svc *service) totalWeight() (total int64) {
	for _, r := range svc.real {
		total += r.weight
	}
	return total
}

// quorum returns the quorum and the hysteresis that keepalived uses.
func (t *translator) quorum(s *statement, totalWeight int64) (quorum, hysteresis int64) {
	lines := s.all("quorum")
	lines = lines[max(0, len(lines)-1):] // an invalid line also cancels the earlier ones
	_, quorum = t.lastNumber(lines, numberRule{low: 1, high: math.MaxUint32, lenient: true})
	quorum = max(1, min(quorum, totalWeight))
	_, hysteresis = t.lastNumber(s.all("hysteresis"), anyCount)
	return quorum, min(hysteresis, quorum-1)
}

// setHysteresis adds the hysteresis. The argument spare is the weight of the pool above its quorum.
func (t *translator) setHysteresis(line *statement, svc *service, hysteresis, spare int64, hasSorry bool) {
	switch {
	case hysteresis > spare:
		hysteresis = spare
		t.notes.differs(line.Place, line.text(),
			"is so high that keepalived never reaches the quorum, and became %d", hysteresis)
	case hasSorry:
		t.notes.differs(line.Place, line.name, "does not count at the start, where only the quorum decides")
	}
	if hysteresis > 0 {
		svc.set(line.Place, "hysteresis", strconv.FormatInt(hysteresis, 10))
	}
}

// inhibits reports whether the failed servers of a block keep their connections.
func (t *translator) inhibits(s *statement, inherited bool) bool {
	line := t.lastValid(s.all("inhibit_on_failure"), "on or off", func(line *statement) bool {
		values := []string{"", "on", "true", "yes", "off", "false", "no"}
		return slices.Contains(values, strings.ToLower(line.arg(0)))
	})
	if line == nil {
		return inherited
	}
	return line.isOn()
}

// onFailure lets failed servers keep their connections if some do so in keepalived.
func (t *translator) onFailure(s *statement, svc *service) {
	inherited := t.inhibits(s, false)
	var cut []*real
	for _, r := range svc.real {
		if !t.inhibits(r.from.statement, inherited) {
			cut = append(cut, r)
		}
	}
	if len(cut) == len(svc.real) {
		t.reportCut(s, svc)
		return
	}
	svc.text(s.Place, "on_failure", "quiesce")
	for _, r := range cut {
		t.notes.todo(r.Place, r.from.text(),
			"now keeps its connections when it fails, because inhibit_on_failure applies to a whole service: "+
				"if its clients would hang, remove on_failure")
	}
}

// reportCut adds a note for a service whose failed servers lose TCP connections that keepalived might keep.
func (t *translator) reportCut(s *statement, svc *service) {
	checked := slices.ContainsFunc(svc.real, func(r *real) bool { return len(r.checks) > 0 })
	drains := svc.servesWeb() && config.AvoidsDrained(svc.scheduler)
	if !svc.isTCP() || !checked || drains || t.root == nil {
		return
	}
	advice := ""
	if config.AvoidsDrained(svc.scheduler) {
		advice = `. on_failure = "drain" keeps them for the service's drain time`
	}
	t.notes.differs(s.Place, s.name,
		"a server that fails its check loses its connections at once, while under keepalived they outlive "+
			"a short removal%s", advice)
}

// reportPanic adds a note for a service that keeps using its servers by default when they all fail.
func (t *translator) reportPanic(s *statement, svc *service) {
	hasOtherCheck := func(r *real) bool {
		return slices.ContainsFunc(r.checks, func(check *block) bool { return !svc.probesClientPort(check) })
	}
	if svc.servesWeb() && !slices.ContainsFunc(svc.real, hasOtherCheck) {
		t.notes.differs(s.Place, s.name,
			"if all its web servers fail their checks, they keep getting clients, because they may only be slow. "+
				"If the check picks a leader, set panic = \"0%%\" and on_failure = \"remove\"")
	}
}

func (svc *service) isTCP() bool { return svc.item("protocol") == nil } // the default

// servesWeb predicts config.Service.ServesWeb for the translated service.
func (svc *service) servesWeb() bool {
	isWebCheck := func(check *block) bool {
		isHTTP := slices.Contains([]string{`"http"`, `"https"`}, check.value("type"))
		return isHTTP && svc.probesClientPort(check)
	}
	lacksCheck := func(r *real) bool { return !slices.ContainsFunc(r.checks, isWebCheck) }
	return svc.isTCP() && !slices.ContainsFunc(svc.real, lacksCheck)
}

// probesClientPort reports whether a translated check connects to its real server on a port that clients use.
func (svc *service) probesClientPort(check *block) bool {
	connects := config.Check{Type: strings.Trim(check.value("type"), `"`)}.AsksServer()
	port := check.value("port")
	onListener := port == "" || strings.Contains(svc.value("listen"), ":"+port+`"`)
	return connects && onListener && check.item("address") == nil
}

// setSorry adds the sorry server. The argument keeps is true if keepalived lets it keep its connections when the real
// servers return.
func (t *translator) setSorry(svc *service, sorry *server, keeps bool) {
	it := t.setAddress(svc.block, "sorry", svc, sorry)
	switch {
	case svc.realAt(sorry) != nil:
		it.leftOut = "it is a real server"
		t.notes.todo(sorry.Place, sorry.text(),
			"was left out, because it is also a real server, so clients are refused while all checks fail: "+
				"to keep failed servers in the pool then, set panic = \"1%%\"")
	case keeps:
		svc.text(sorry.Place, "drain", "5m").comment = "also for the sorry server, when the real servers return"
		t.notes.todo(sorry.Place, sorry.text(),
			"now loses its last connections 5 minutes after the real servers have returned, "+
				"although it is inhibited: for more time, raise drain")
	case !svc.servesWeb(): // haldir cuts its connections too
	case len(svc.real) == 1:
		drain := svc.text(sorry.Place, "drain", "0s")
		drain.comment = "one server at a time: its return cuts the sorry server's connections. haldir drain cuts at once too"
	default:
		t.notes.differs(sorry.Place, sorry.text(),
			"keeps its connections for up to 5 minutes after the real servers have returned, where keepalived cuts them. "+
				"drain = \"0s\" does that too, but also for haldir drain and for a reload")
	}
}

package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Rule is one of the rules, with its number in docs/development/reliability.md.
type Rule int

const (
	// Harmless: planned work fails and delays no request, logs no warning, and its command succeeds.
	Harmless Rule = iota + 1
	// Prompt: after a failure, clients are served again in the time of the manual, and the return costs nothing more.
	Prompt
	// Truthful: the status, the metrics, the log and the chat agree with the clients, the event and each other.
	Truthful
	// Clean: in the end the pair is OK, and a stop leaves nothing on the hosts.
	Clean
	// Effective: each step does what it should.
	Effective
)

// Breach is one case in which a rule was broken.
type Breach struct {
	Rule   Rule
	Period // in which it happened
	Text   string
}

func breach(rule Rule, during Period, format string, args ...any) Breach {
	return Breach{Rule: rule, Period: during, Text: fmt.Sprintf(format, args...)}
}

// Breaches returns all breaches of the rules, in the order of time.
func (r Record) Breaches() []Breach {
	all := slices.Concat(r.failedCommands(), r.needlessWarnings())
	for _, f := range r.families() {
		all = append(all, f.breaches()...)
	}
	all = slices.Concat(all, r.wrongHealth(), r.lastingDisagreements(), r.untidyEnd())
	slices.SortStableFunc(all, func(a, b Breach) int { return cmp.Compare(a.Until, b.Until) })
	return all
}

// Inconclusive reports whether rules were broken, but only where a stall of the machine may be the cause.
func (r Record) Inconclusive() bool {
	breaches := r.Breaches()
	unexplained := func(b Breach) bool { return !r.Machine.explains(b) }
	return len(breaches) > 0 && !slices.ContainsFunc(breaches, unexplained)
}

// Broken returns the rules of the breaches, each once, in their order.
func Broken(breaches []Breach) (rules []Rule) {
	for _, b := range breaches {
		rules = append(rules, b.Rule)
	}
	slices.Sort(rules)
	return slices.Compact(rules)
}

// Fault is a rule that was broken during or after a step. Unlike breaches, faults can be compared between runs.
type Fault struct {
	Rule Rule
	Step string
}

// Faults returns the faults behind the breaches, each once.
func (r Record) Faults() (faults []Fault) {
	for _, b := range r.Breaches() {
		if f := (Fault{Rule: b.Rule, Step: r.stepAt(b.Until).Name}); !slices.Contains(faults, f) {
			faults = append(faults, f)
		}
	}
	return faults
}

func (r Record) failedCommands() (found []Breach) {
	for _, s := range r.Steps {
		if s.Err != "" {
			found = append(found, breach(r.ruleAt(s.Began), Period{From: s.Began, Until: s.Ended}, "%s: %s", s.Name, s.Err))
		}
	}
	return found
}

// ruleAt returns the rule that limits what clients may suffer at a moment: Prompt after a failure, and otherwise
// Harmless. A recovery keeps the rule of the step that it recovers from.
func (r Record) ruleAt(at Moment) Rule {
	rule := Harmless
	for _, s := range r.Steps {
		switch {
		case s.Began > at:
		case s.Kind == Planned, s.Kind == Slip:
			rule = Harmless
		case s.Kind == Failure:
			rule = Prompt
		}
	}
	return rule
}

func (r Record) needlessWarnings() (found []Breach) {
	for _, line := range r.Log {
		planned := line.At >= r.Watched.From && r.stepAt(line.At).Kind == Planned
		if planned && line.warns() {
			found = append(found, breach(Harmless, instant(line.At), "%s logs %s", line.Host, line.Text))
		}
	}
	return found
}

// warns reports whether the line is a warning or an error about the pair.
func (l Line) warns() bool {
	aboutTheMachine := strings.Contains(l.Text, "real-time scheduling refused")
	aboutTheFile := strings.Contains(l.Text, "simple-text authentication") // repeated whenever the config is read
	severe := strings.Contains(l.Text, "level=WARN") || strings.Contains(l.Text, "level=ERROR")
	return severe && !aboutTheMachine && !aboutTheFile
}

func (r Record) untidyEnd() (found []Breach) {
	var end Period
	last := make(map[string]Reading)
	for _, reading := range r.Readings {
		last[reading.Node] = reading
		end = instant(reading.At)
	}
	for _, node := range slices.Sorted(maps.Keys(last)) {
		if !last[node].OK {
			found = append(found, breach(Clean, end, "in the end, %s says %q", node, last[node].Verdict))
		}
	}
	for _, leftover := range r.Leftovers {
		found = append(found, breach(Clean, end, "after the stop, %s", leftover))
	}
	return found
}

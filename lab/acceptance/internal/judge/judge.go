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
	// Harmless: planned work fails no request, logs no warning, and its command succeeds.
	Harmless Rule = iota + 1
	// Prompt: after a failure, clients are served again in time, and the return costs nothing more.
	Prompt
	// Truthful: the status, the metrics, the log and the chat agree with the clients, and with each other.
	Truthful
	// Clean: in the end the pair is OK, and a stop leaves nothing on the hosts.
	Clean
)

// Breach is one case in which a rule was broken.
type Breach struct {
	Rule Rule
	At   Moment
	Text string
}

func breach(rule Rule, at Moment, format string, args ...any) Breach {
	return Breach{Rule: rule, At: at, Text: fmt.Sprintf(format, args...)}
}

// Breaches returns all breaches of the rules, in the order of time.
func (r Record) Breaches() []Breach {
	all := slices.Concat(
		r.failedCommands(), r.needlessWarnings(), r.harmedClients(),
		r.falseClaims(), r.lastingDisagreements(), r.untidyEnd(),
	)
	slices.SortStableFunc(all, func(a, b Breach) int { return cmp.Compare(a.At, b.At) })
	return all
}

// Broken returns the rules of the breaches, each once, in their order.
func Broken(breaches []Breach) (rules []Rule) {
	for _, b := range breaches {
		rules = append(rules, b.Rule)
	}
	slices.Sort(rules)
	return slices.Compact(rules)
}

func (r Record) failedCommands() (found []Breach) {
	for _, s := range r.Steps {
		if s.Err != "" {
			found = append(found, breach(r.ruleAt(s.Began), s.Ended, "%s: %s", s.Name, s.Err))
		}
	}
	return found
}

// ruleAt returns the rule that limits the cost of what happens at a moment. A recovery belongs to what it ends.
func (r Record) ruleAt(at Moment) Rule {
	rule := Harmless
	for _, s := range r.Steps {
		switch {
		case s.Began > at:
		case s.Kind == Planned, s.Kind == Slip:
			rule = Harmless
		case s.Kind == Failure, s.Kind == Blunder:
			rule = Prompt
		}
	}
	return rule
}

func (r Record) needlessWarnings() (found []Breach) {
	for _, line := range r.Log {
		planned := line.At >= r.Ready && r.stepAt(line.At).Kind == Planned
		if planned && line.warns() {
			found = append(found, breach(Harmless, line.At, "%s logs %s", line.Host, line.Text))
		}
	}
	return found
}

// warns reports whether the line is a warning or an error about the pair.
func (l Line) warns() bool {
	aboutTheMachine := strings.Contains(l.Text, "real-time scheduling refused")
	severe := strings.Contains(l.Text, "level=WARN") || strings.Contains(l.Text, "level=ERROR")
	return severe && !aboutTheMachine
}

func (r Record) untidyEnd() (found []Breach) {
	var end Moment
	last := make(map[string]Reading)
	for _, reading := range r.Readings {
		last[reading.Node] = reading
		end = reading.At
	}
	for _, node := range slices.Sorted(maps.Keys(last)) {
		if verdict := last[node].Verdict; !strings.HasPrefix(verdict, "OK") {
			found = append(found, breach(Clean, end, "in the end, %s says %q", node, verdict))
		}
	}
	for _, leftover := range r.Leftovers {
		found = append(found, breach(Clean, end, "after the stop, %s", leftover))
	}
	return found
}

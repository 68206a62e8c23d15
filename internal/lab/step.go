package lab

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// Step describes a fault or repair in a running lab, and how long to observe the client afterward.
type Step struct {
	// Do is the action. It must be a key of the map verbs.
	Do string `toml:"do"`
	// Node is the target; empty for verbs that concern the whole cluster.
	Node string `toml:"node"`
	// Process names the director's process to kill, pause or resume.
	Process string `toml:"process"`
	// For is the time until the next step: 0..10m, default 3s.
	For *time.Duration `toml:"for"`
}

// Span returns the time until the next step: For or its default.
func (s Step) Span() time.Duration {
	if s.For == nil {
		return defaultStepTime
	}
	return *s.For
}

// defaultStepTime is the default of For.
const defaultStepTime = 3 * time.Second

// maxStepTime is the maximum of For.
const maxStepTime = 10 * time.Minute

// String describes the step.
func (s Step) String() string {
	words := []string{s.Do}
	if s.Process != "" {
		words = append(words, "the "+s.Process+" of")
	}
	if s.Node != "" {
		words = append(words, s.Node)
	}
	return strings.Join(words, " ")
}

// target is the kind of object that a verb acts on.
type target uint8

const (
	onCluster target = iota
	onProcess
	onDirector
	onReal
	onMachine // a director or a real server
)

// verbs maps each action to the kind of target that it takes.
var verbs = map[string]target{
	"wait":      onCluster,
	"partition": onCluster, // separate the directors
	"heal":      onCluster,
	"kill":      onProcess,
	"pause":     onProcess, // SIGSTOP
	"resume":    onProcess,
	"stop":      onDirector, // SIGTERM: a planned handover
	"start":     onDirector,
	"crash":     onDirector, // kill all processes and cut the cable
	"reboot":    onDirector,
	"cut":       onMachine, // cut the cable: both ends lose carrier
	"silence":   onMachine, // drop all packets: both ends keep carrier
	"restore":   onMachine, // end cut and silence
	"close":     onReal,    // the server program ends: connections are refused
	"open":      onReal,

	// These run the haldir command with the same name.
	"failover":        onDirector,
	"failback":        onDirector,
	"reload":          onDirector,
	"upgrade":         onDirector,
	"maintenance on":  onDirector,
	"maintenance off": onDirector,
}

// repairs maps each lasting fault to the verb that ends it.
var repairs = map[string]string{
	"partition":      "heal",
	"pause":          "resume",
	"stop":           "start",
	"crash":          "reboot",
	"cut":            "restore",
	"silence":        "restore",
	"close":          "open",
	"maintenance on": "maintenance off",
}

// unrepaired returns a repair step for each fault that is still active after the given steps.
func unrepaired(steps []Step) (left []Step) {
	for _, s := range steps {
		left = slices.DeleteFunc(left, func(repair Step) bool {
			return repair.Do == s.Do && repair.Node == s.Node && repair.Process == s.Process
		})
		if repair := repairs[s.Do]; repair != "" {
			left = append(left, Step{Do: repair, Node: s.Node, Process: s.Process})
		}
	}
	return left
}

// Roles lists the valid values of Step.Process.
var Roles = []string{
	string(supervisor.Supervisor),
	string(supervisor.Speaker),
	string(supervisor.Director),
	string(supervisor.Checker),
}

// validate returns an error if the step is invalid in this lab.
func (s Step) validate(spec Spec, number int) []error {
	var errs []error
	bad := func(format string, args ...any) {
		problem := fmt.Sprintf(format, args...)
		errs = append(errs, fmt.Errorf("step %d (%s): %s", number, s, problem))
	}
	if s.Span() < 0 || s.Span() > maxStepTime {
		bad("for = %v: must be 0s to %v", s.Span(), maxStepTime)
	}
	scope, known := verbs[s.Do]
	if !known {
		allVerbs := slices.Sorted(maps.Keys(verbs))
		bad("do = %q: must be one of %s", s.Do, strings.Join(allVerbs, ", "))
		return errs
	}

	legal := spec.targetNames(scope)
	switch {
	case scope == onCluster && s.Node != "":
		bad("node = %q: %s concerns the whole cluster", s.Node, s.Do)
	case scope != onCluster && !slices.Contains(legal, s.Node):
		bad("node = %q: must be one of %s", s.Node, strings.Join(legal, ", "))
	}
	switch {
	case scope == onProcess && !slices.Contains(Roles, s.Process):
		bad("process = %q: must be one of %s", s.Process, strings.Join(Roles, ", "))
	case scope != onProcess && s.Process != "":
		bad("process = %q: %s does not affect single processes", s.Process, s.Do)
	}
	return errs
}

// targetNames returns the names of the nodes that are valid for a kind of target.
func (s Spec) targetNames(scope target) []string {
	switch scope {
	case onProcess, onDirector:
		return s.NodeNames(KindDirector)
	case onReal:
		return s.NodeNames(KindReal)
	case onMachine:
		return slices.Concat(s.NodeNames(KindDirector), s.NodeNames(KindReal))
	}
	return nil
}

// NodeNames returns the names of the nodes of a kind, in order.
func (s Spec) NodeNames(kind Kind) []string {
	var names []string
	for _, p := range s.Layout() {
		if p.kind == kind {
			names = append(names, p.Name)
		}
	}
	return names
}

package imported

import (
	"fmt"
	"strings"
	"time"
)

// shape is one of the usual ways to write a keepalived.conf for a pair of proxies.
type shape struct {
	tracker   tracker
	nopreempt bool
	hooks     hooks
}

// tracker is how a shape watches its proxy.
type tracker struct {
	name   string
	kind   trackerKind
	lines  string        // of its definition, separated by semicolons
	every  time.Duration // zero unless it polls
	weight int
}

// trackerKind is the keyword that lists a tracker in a vrrp_instance.
type trackerKind string

const (
	untracked    trackerKind = ""
	trackScript  trackerKind = "track_script"
	trackProcess trackerKind = "track_process"
)

const (
	killall    = `script "/usr/bin/killall -0 haproxy"`
	portScript = "script " + checkScript + ";fall 2;rise 2"
)

var trackers = []tracker{
	{name: "untracked"},
	{name: "killall", kind: trackScript, lines: killall, every: 2 * time.Second},
	{name: "weighted-killall", kind: trackScript, lines: killall, every: 2 * time.Second, weight: 2},
	{name: "script", kind: trackScript, lines: portScript, every: time.Second},
	{name: "weighted-script", kind: trackScript, lines: portScript, every: time.Second, weight: -20},
	{name: "process", kind: trackProcess},
}

// hooks is what a shape does to its proxy when the role changes.
type hooks string

const (
	noHooks      hooks = "no-hooks"
	startHooks   hooks = "start-hooks"   // start it in every role, in case it has died
	restartHooks hooks = "restart-hooks" // restart it on a new master
	stopHooks    hooks = "stop-hooks"    // only run it on the master
)

// hookActions has the argument of serverScript for each notify_ keyword.
var hookActions = map[hooks][][2]string{
	startHooks:   {{"master", "start"}, {"backup", "start"}, {"fault", "start"}},
	restartHooks: {{"master", "restart"}},
	stopHooks:    {{"master", "start"}, {"backup", "stop"}, {"fault", "stop"}, {"stop", "stop"}},
}

// shapes returns every combination that works under keepalived.
func shapes() (all []shape) {
	for _, tracker := range trackers {
		for _, nopreempt := range []bool{false, true} {
			for _, hooks := range []hooks{noHooks, startHooks, restartHooks, stopHooks} {
				needsProxy := tracker.kind != untracked && tracker.weight == 0
				if needsProxy && hooks == stopHooks { // no node would ever become master
					continue
				}
				all = append(all, shape{tracker: tracker, nopreempt: nopreempt, hooks: hooks})
			}
		}
	}
	return all
}

func (s shape) String() string {
	preemption := "preempt"
	if s.nopreempt {
		preemption = "nopreempt"
	}
	return fmt.Sprintf("%s/%s/%s", s.tracker.name, preemption, s.hooks)
}

// config returns the keepalived.conf of the preferred node or the other one, whose proxy has this process name.
func (s shape) config(preferred bool, process string) string {
	lines := []string{"global_defs {;script_user root;}"}
	switch t := s.tracker; t.kind {
	case trackScript:
		lines = append(lines, "vrrp_script proxy {", t.lines, fmt.Sprint("interval ", t.every.Seconds()))
		lines = append(lines, fmt.Sprint("weight ", t.weight), "}")
	case trackProcess:
		lines = append(lines, "vrrp_track_process proxy {", "process "+process)
		if s.hooks == restartHooks { // or keepalived would take each restart for a fault, and never settle
			lines = append(lines, "terminate_delay 2")
		}
		lines = append(lines, "}")
	}

	state, priority := "BACKUP", "100"
	if preferred {
		priority = "101"
	}
	if preferred && !s.nopreempt {
		state = "MASTER"
	}
	lines = append(lines, "vrrp_instance web {;interface eth0;virtual_router_id 51;advert_int 1")
	lines = append(lines, "state "+state, "priority "+priority, "virtual_ipaddress {", sharedVIP+"/24", "}")
	if s.nopreempt {
		lines = append(lines, "nopreempt")
	}
	if s.tracker.kind != untracked {
		lines = append(lines, string(s.tracker.kind)+" {;proxy;}")
	}
	for _, hook := range hookActions[s.hooks] {
		lines = append(lines, fmt.Sprintf(`notify_%s "%s %s"`, hook[0], serverScript, hook[1]))
	}
	lines = append(lines, "}\n")
	return strings.ReplaceAll(strings.Join(lines, "\n"), ";", "\n")
}

// step is something that happens to a pair. The pair settles before the next one.
type step struct {
	name string
	do   func(*pair)
	// polled is true if the pair only learns of the step from its tracker.
	polled bool
}

// event is a fault or a chore on lvs1, which is the master, and what undoes it.
type event struct {
	name  string
	steps []step
}

// joining comes before every event.
var joining = step{name: "lvs2 starts", do: func(p *pair) { p.lvs2.boot(longUp) }}

var events = []event{
	{"kill-server", []step{
		{name: "the proxy is killed", polled: true, do: func(p *pair) { p.lvs1.server("kill") }},
		{name: "the proxy starts again", polled: true, do: func(p *pair) { p.lvs1.server("start") }},
	}},
	{"restart-server", []step{
		{name: "the proxy restarts", polled: true, do: func(p *pair) { p.lvs1.server("restart") }},
	}},
	{"restart-daemon", []step{
		{name: "the daemon restarts", do: func(p *pair) { p.lvs1.restartDaemon() }},
	}},
	{"reboot", []step{
		{name: "lvs1 shuts down", do: func(p *pair) { p.lvs1.shutDown() }},
		{name: "lvs1 boots", do: func(p *pair) { p.lvs1.powerOn() }},
	}},
}

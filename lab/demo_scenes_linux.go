package lab

import (
	"fmt"
	"time"
)

// scene is one step of a demonstration, with its text and what is expected of it.
type scene struct {
	title string
	story string // continues the title
	step  Step
	// freeze, if not zero, is how long the node of the step freezes, in place of an action.
	freeze time.Duration
	// needsSync delays the step until the next master has learned the downloads.
	needsSync bool

	// master has the address at the end, and servers answer the requests.
	master  string
	servers []string
	// timers is how long the cluster takes to notice the fault. If it is zero, no request may fail.
	timers time.Duration
	// breaksDownloads is set if the downloads' own server dies. Otherwise all of them must continue.
	breaksDownloads bool
	// leavesNoBackup is set if a director is still down at the end.
	leavesNoBackup bool
}

// demoAllowance is what a busy machine may add to the timers.
const demoAllowance = time.Second

// budget returns for how long requests may fail.
func (s scene) budget() time.Duration {
	if s.timers == 0 {
		return 0
	}
	return s.timers + demoAllowance
}

// scenes returns the scenes of a demonstration.
func (s Spec) scenes() []scene {
	if s.balances() {
		return []scene{s.serverDies(), s.serverReturns(), s.masterCrashes()}
	}
	return []scene{s.handover(), s.handoverBack(), s.masterPauses(), s.masterCrashes(), s.masterReturns()}
}

// answering returns the servers that answer the client under a master.
func (s Spec) answering(master string) []string {
	if s.balances() {
		return s.nodeNames(KindReal)
	}
	return []string{master}
}

func (s Spec) handover() scene {
	return scene{
		title:   "A planned handover",
		story:   `"haldir failover" moves the address. d2 relays downloads.`,
		step:    Step{Do: "failover", Node: "d1"},
		master:  "d2",
		servers: s.answering("d2"),
	}
}

func (s Spec) handoverBack() scene {
	return scene{
		title:   "A handover back",
		story:   `"haldir failback" returns the address to d1.`,
		step:    Step{Do: "failback", Node: "d1"},
		master:  "d1",
		servers: s.answering("d1"),
	}
}

// demoPause returns the length of the pause. It outlasts the backup's timer by more than a second, in which the client
// of each download sends a packet. Only the limit of max_pause shortens it.
func (s Spec) demoPause() time.Duration {
	return min(3*s.Lab.Interval+1200*time.Millisecond, 9*time.Second)
}

func (s Spec) masterPauses() scene {
	return scene{
		title:   "The master pauses",
		story:   fmt.Sprintf("d1 freezes for %g s, as in a snapshot. d2 stands in.", s.demoPause().Seconds()),
		step:    Step{Do: "freeze", Node: "d1"},
		freeze:  s.demoPause(),
		master:  "d1",
		servers: s.answering("d1"),
		timers:  s.MasterDown(),
	}
}

func (s Spec) masterCrashes() scene {
	story := "its downloads die with it. d2 notices, and takes over."
	if s.balances() {
		story = "d2 takes over, with a synchronised copy of the connections."
	}
	return scene{
		title:           "The master crashes",
		story:           story,
		step:            Step{Do: "crash", Node: "d1"},
		needsSync:       s.balances(),
		master:          "d2",
		servers:         s.answering("d2"),
		timers:          s.MasterDown(),
		breaksDownloads: !s.balances(),
		leavesNoBackup:  true,
	}
}

func (s Spec) masterReturns() scene {
	return scene{
		title:   "The master returns",
		story:   "d1 boots, and takes the address back.",
		step:    Step{Do: "reboot", Node: "d1"},
		master:  "d1",
		servers: s.answering("d1"),
	}
}

func (s Spec) serverDies() scene {
	servers := s.nodeNames(KindReal)
	return scene{
		title:           "A real server dies",
		story:           "its downloads die with it, and the health check drops it.",
		step:            Step{Do: "silence", Node: servers[0]},
		master:          "d1",
		servers:         servers[1:],
		timers:          s.RemovalFloor(),
		breaksDownloads: true,
	}
}

func (s Spec) serverReturns() scene {
	servers := s.nodeNames(KindReal)
	return scene{
		title:   "That server returns",
		story:   "it passes its checks, and gets requests again.",
		step:    Step{Do: "restore", Node: servers[0]},
		master:  "d1",
		servers: servers,
	}
}

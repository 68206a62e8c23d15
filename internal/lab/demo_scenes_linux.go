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
	// whyOutage says why requests fail during that time.
	whyOutage string
	// breaksDownloads is set if the downloads' own server dies. Otherwise all of them must continue.
	breaksDownloads bool
	// whyBroken says why they break.
	whyBroken string
	// pool is how many real servers share the downloads when one of them dies. It's zero in all other scenes.
	pool int
	// leavesNoBackup is set if a node still can't take over at the end.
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
	if s.Balances() {
		return []scene{s.serverDies(), s.serverReturns(), s.masterCrashes()}
	}
	scenes := []scene{s.handover(), s.handoverBack(), s.masterPauses(), s.masterCrashes(), s.masterReturns()}
	if s.runsProxies() {
		scenes = append(scenes, s.proxyDies())
	}
	return scenes
}

// answering returns the servers that answer the client under a master.
func (s Spec) answering(master string) []string {
	if s.Balances() {
		return s.NodeNames(KindReal)
	}
	return []string{master}
}

func (s Spec) handover() scene {
	return scene{
		title:   "Planned handover",
		story:   `"haldir failover" moves the VIP. Downloads finish on d1.`,
		step:    Step{Do: "failover", Node: "d1"},
		master:  "d2",
		servers: s.answering("d2"),
	}
}

func (s Spec) handoverBack() scene {
	return scene{
		title:   "Handover back",
		story:   `"haldir failback" moves the VIP back to d1.`,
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
		title:     "Master freezes",
		story:     fmt.Sprintf("d1 stalls for %g s, as in a VM snapshot, and d2 fills in.", s.demoPause().Seconds()),
		step:      Step{Do: "freeze", Node: "d1"},
		freeze:    s.demoPause(),
		master:    "d1",
		servers:   s.answering("d1"),
		timers:    s.MasterDown(),
		whyOutage: s.whyTakeoverWaits(),
	}
}

func (s Spec) whyTakeoverWaits() string {
	return fmt.Sprintf("d2 needs up to %s to notice that d1 is silent", formatOutage(s.MasterDown()))
}

func (s Spec) masterCrashes() scene {
	story := "d1 dies without warning, and d2 takes over."
	if s.Balances() {
		story = "d2 takes over with a synced copy of d1's connection table."
	}
	return scene{
		title:           "Master crashes",
		story:           story,
		step:            Step{Do: "crash", Node: "d1"},
		needsSync:       s.Balances(),
		master:          "d2",
		servers:         s.answering("d2"),
		timers:          s.MasterDown(),
		whyOutage:       s.whyTakeoverWaits(),
		breaksDownloads: !s.Balances(),
		whyBroken:       "d1 was serving them",
		leavesNoBackup:  true,
	}
}

func (s Spec) masterReturns() scene {
	return scene{
		title:   "Master returns",
		story:   "d1 boots and takes the VIP back.",
		step:    Step{Do: "reboot", Node: "d1"},
		master:  "d1",
		servers: s.answering("d1"),
	}
}

func (s Spec) proxyDies() scene {
	return scene{
		title:           "Proxy dies",
		story:           "d1 stays up, but its proxy exits, so haldir moves the VIP to d2.",
		step:            Step{Do: "close", Node: "d1"},
		master:          "d2",
		servers:         s.answering("d2"),
		timers:          s.skew(),
		whyOutage:       "d1 notices the exit immediately, but d2 still has to take over",
		breaksDownloads: true,
		whyBroken:       "d1's proxy was serving them",
		leavesNoBackup:  true,
	}
}

func (s Spec) serverDies() scene {
	servers := s.NodeNames(KindReal)
	return scene{
		title:           "Real server dies",
		story:           servers[0] + " stops answering, so haldir takes it out of rotation.",
		step:            Step{Do: "silence", Node: servers[0]},
		master:          "d1",
		servers:         servers[1:],
		timers:          s.RemovalFloor(),
		whyOutage:       fmt.Sprintf("health checks need up to %s to notice", formatOutage(s.RemovalFloor())),
		breaksDownloads: true,
		whyBroken:       servers[0] + " was serving them",
		pool:            len(servers),
	}
}

func (s Spec) serverReturns() scene {
	servers := s.NodeNames(KindReal)
	return scene{
		title:   "Server returns",
		story:   servers[0] + " passes its health checks and gets traffic again.",
		step:    Step{Do: "restore", Node: servers[0]},
		master:  "d1",
		servers: servers,
	}
}

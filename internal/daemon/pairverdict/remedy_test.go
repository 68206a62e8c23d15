package pairverdict

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// fault is a change of healthyFacts.
type fault struct {
	change func(*eligibility.Facts)
	want   string // begins the remedy
}

func faults() map[string]fault {
	silenceBackup := func(f *eligibility.Facts) { f.Nodes[1].LastMessage = now.Add(-time.Minute) }
	barMaster := func(f *eligibility.Facts) {
		for i := range f.Routers {
			f.Routers[i].Members[0].Master = false
			f.Routers[i].Members[0].Ineligible = ineligibleByTracker("tcp 127.0.0.1:80 is down")
		}
	}
	return map[string]fault{
		"healthy": {
			change: func(*eligibility.Facts) {},
			want:   "",
		},
		"one network is lost": {
			change: func(f *eligibility.Facts) { f.Routers[0].LostInterface = "eth1" },
			want:   "on both nodes, check the switch port and VLAN of eth1, and that the firewall accepts UDP port 9513",
		},
		"silent standby": {
			change: silenceBackup,
			want:   "check that lvs2 is up",
		},
		"standby not heard yet": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].LastMessage = time.Time{}
				f.Since = now
			},
			want: "",
		},
		"standby in maintenance": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].Maintenance = true
			},
			want: "run haldir maintenance off on lvs2",
		},
		"haldir was stopped": {
			change: func(f *eligibility.Facts) {
				silenceBackup(f)
				f.Nodes[1].Stopped = true
			},
			want: "start haldir on lvs2",
		},
		"standby with a tracker": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Ineligible = ineligibleByTracker("tracker uplink is down")
			},
			want: "fix the problem on lvs2: tracker uplink is down;",
		},
		"drained standby": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Tracker, "file /etc/haldir/drain")
			},
			want: "unless you took lvs2 out of service on purpose",
		},
		"standby that fails a script": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Trackers = []config.Tracker{{Kind: config.TrackScript, Label: "role"}}
				f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Tracker, "role")
			},
			want: "if the script only succeeds on a primary, add leader = true",
		},
		"replica without the key": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Lack = serversDown("http 127.0.0.1:8008/primary")
			},
			want: "if lvs2 is a replica, add leader = true",
		},
		"two leaders": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Leader = true
			},
			want: "find out which node is the leader",
		},
		"unit stopped by hand": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = hindrance.Of(hindrance.UnitStopped, "wg@0.service")
			},
			want: "run systemctl start wg@0.service on lvs1",
		},
		"unit that failed on the standby": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Lack = hindrance.Of(hindrance.FailedBefore, "a.service")
			},
			want: "run systemctl status a.service on lvs2 to find the cause, fix it, then run haldir reload there",
		},
		"unit that fails on both": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members = []eligibility.Member{
					{Node: "lvs1", CanTakeOver: true, Lack: hindrance.Of(hindrance.FailedBefore, "a.service")},
					{Node: "lvs2", Master: true, Lack: hindrance.Of(hindrance.UnitFailed, "a.service")},
				}
			},
			want: "run systemctl status a.service on lvs2 to find the cause",
		},
		"cloud that refused the standby": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Lack = hindrance.Of(hindrance.FailedBefore)
			},
			want: "fix the cause on lvs2, then run haldir reload there",
		},
		"leader in maintenance": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].Maintenance = true
				f.Routers[0].Members = []eligibility.Member{
					{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader), Leader: true},
					{Node: "lvs2", Ineligible: hindrance.Of(hindrance.Maintenance), Leader: true},
				}
			},
			want: "if lvs2 is the leader, run haldir maintenance off there",
		},
		"no leader, and a replica in maintenance": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].Maintenance = true
				f.Routers[0].Members = []eligibility.Member{
					{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader)},
					{Node: "lvs2", Ineligible: hindrance.Of(hindrance.NotLeader)},
				}
			},
			want: "find out why the cluster has no leader",
		},
		"no leader": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members = []eligibility.Member{
					{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader)},
					{Node: "lvs2", Ineligible: hindrance.Of(hindrance.NotLeader)},
				}
			},
			want: "find out why the cluster has no leader",
		},
		"standby just started": {
			change: func(f *eligibility.Facts) { f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Starting) },
			want:   "",
		},
		"other configuration": {
			change: func(f *eligibility.Facts) { f.Nodes[1].OtherConfig = true },
			want:   "install the same config",
		},
		"firewall of the standby": {
			change: func(f *eligibility.Facts) { f.Nodes[1].DropsReceived = true },
			want:   "allow VRRP",
		},
		"silent standby in maintenance": {
			change: func(f *eligibility.Facts) {
				silenceBackup(f)
				f.Nodes[1].Maintenance = true
			},
			want: "when the work is done, start haldir on lvs2 and run haldir maintenance off there",
		},
		"second master without haldir": {
			change: func(f *eligibility.Facts) {
				silenceBackup(f)
				f.Routers[0].Members[1].Master = true
				f.Routers[0].Members[1].AnswersARPOnly = true
			},
			want: "start haldir on lvs2, or run haldir cleanup there",
		},
		"address added by hand on the backup": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Master = true
				f.Routers[0].Members[1].AnswersARPOnly = true
			},
			want: "if this lasts, the VIP was probably added by hand or by another program on lvs2, " +
				"and haldir doctor there",
		},
		"missing interface": {
			change: func(f *eligibility.Facts) {
				silenceBackup(f)
				for i := range f.Routers {
					f.Routers[i].Members[0] = eligibility.Member{
						Node:       "lvs1",
						Ineligible: hindrance.Of(hindrance.Absent, "ens3"),
						NoAdverts:  true,
						Interfaces: []string{"eth0", "eth1"},
					}
				}
			},
			want: "if the name is wrong, run haldir check --director on lvs1 (which has eth0 and eth1) " +
				"to see what to write instead; otherwise set up ens3",
		},
		"two masters": {
			change: func(f *eligibility.Facts) { f.Routers[0].Members[1].Master = true },
			want:   "the network probably drops multicast",
		},
		"two masters with different keys": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Master = true
				f.CopyKey = "copy pair.key to lvs2"
			},
			want: "copy pair.key to lvs2",
		},
		"too few real servers": {
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Unserved = []string{"web"}
			},
			want: "lvs2 can reach the real servers, so run haldir failover on lvs1",
		},
		"no answer at the virtual address": {
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Unserved = []string{"web"}
				f.Unreached = []string{"web"}
			},
			want: "fix the real servers",
		},
		"real server that answers ARP": {
			change: func(f *eligibility.Facts) { f.Routers[0].ConflictServer = "192.0.2.11" },
			want:   "run haldir doctor on real server 192.0.2.11",
		},
		"second master that was never heard": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1] = eligibility.Member{Node: "the host 02:00:00:00:00:07", Master: true}
			},
			want: "if that host is a node of this pair, the network probably drops multicast",
		},
		"second master whose adverts arrive": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Master = true
				f.Routers[0].HearsSecondMaster = true
			},
			want: "adverts are lost in only one direction",
		},
		"too few on both": {
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Unserved = []string{"web"}
				f.Nodes[1].Unserved = []string{"web"}
			},
			want: "fix the real servers",
		},
		"server of the master down": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = serversDown("process haproxy")
			},
			want: "start haproxy on lvs1",
		},
		"no server on either node": {
			change: func(f *eligibility.Facts) {
				members := f.Routers[0].Members
				members[0].Master = false
				members[1].Master = true
				members[0].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
				members[1].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
			},
			want: "start haproxy on lvs2, or fix the tracker",
		},
		"checked server down": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = serversDown("tcp 127.0.0.1:80")
			},
			want: "start or fix the service for port 80 on lvs1",
		},
		"wrong answers": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = serversDown("http [::1]:8080/health")
			},
			want: "start or fix the service for port 8080 on lvs1",
		},
		"named check": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = serversDown("the shop")
			},
			want: "start or fix the service that the shop checks on lvs1",
		},
		"two servers down": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = serversDown("tcp 127.0.0.1:80", "process haproxy")
			},
			want: "start or fix the service for port 80 and haproxy on lvs1",
		},
		"this node lacks ipvs": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = hostFault("the kernel has no ip_vs")
			},
			want: "fix the problem on lvs1: the kernel has no ip_vs",
		},
		"two masters with different files": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[1].Master = true
				f.Nodes[1].OtherConfig = true
			},
			want: "compare the nodes' configs, especially router_id; " +
				"if two masters remain, the network probably drops multicast",
		},
		"no master, one silent": {
			change: func(f *eligibility.Facts) {
				barMaster(f)
				silenceBackup(f)
			},
			want: "check that lvs2 is up",
		},
		"other configuration, with a key": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].OtherConfig = true
				f.Keyed = true
			},
			want: "run haldir reload --pair",
		},
		"other configuration, not confirmed": {
			change: func(f *eligibility.Facts) {
				f.Nodes[1].OtherConfig = true
				f.Keyed = true
				f.Unconfirmed = true
			},
			want: "run haldir confirm",
		},
		"not served since an unconfirmed change": {
			change: func(f *eligibility.Facts) {
				f.Routers[0].Members[0].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
				f.Unconfirmed = true
			},
			want: "if the unconfirmed config change is the cause, run haldir rollback; otherwise start haproxy on lvs1",
		},
		"no master, one in maintenance": {
			change: func(f *eligibility.Facts) {
				barMaster(f)
				f.Nodes[1].Maintenance = true
			},
			want: "run haldir maintenance off on lvs2",
		},
	}
}

func TestRemedyIsTheFastestStep(t *testing.T) {
	for name, test := range faults() {
		f := healthyFacts()
		f.Routers[0].NetworkRemedy = doctor.LostAdverts{}.Remedy()
		test.change(&f)
		v := Judge(f)
		unwanted := test.want == "" && v.Remedy != ""
		if unwanted || !strings.HasPrefix(v.Remedy, test.want) {
			t.Errorf("%s: %s Remedy: %q, want %q", name, v.Text, v.Remedy, test.want)
		}
	}
}

// Both haldir status and haldir doctor print the remedy, so it may send the operator to them only on another host.
func TestNoRemedyLeadsBackToItself(t *testing.T) {
	referral := regexp.MustCompile(`(?:run|see) haldir (?:status|doctor)( on lvs2| on real server)?`)
	for first, one := range faults() {
		for second, other := range faults() {
			f := healthyFacts()
			f.Routers[0].NetworkRemedy = doctor.LostAdverts{}.Remedy()
			one.change(&f)
			other.change(&f)
			remedy := Judge(f).Remedy
			for _, match := range referral.FindAllStringSubmatch(remedy, -1) {
				if otherHost := match[1]; otherHost == "" {
					t.Errorf("%s and %s: %s", first, second, remedy)
				}
			}
		}
	}
}

func TestAdviceToRollBackLeavesACommandReadyToPaste(t *testing.T) {
	for pasteable, want := range map[bool]string{true: "ufw allow 80 # if the last reload", false: "if the last reload"} {
		f := healthyFacts()
		f.AfterReload = true
		master := &f.Routers[0].Members[0]
		master.Outage, master.Remedy, master.Pasteable = "the firewall drops packets", "ufw allow 80", pasteable
		if got := Judge(f).Remedy; !strings.HasPrefix(got, want) || !strings.Contains(got, "haldir rollback") {
			t.Errorf("the remedy is %q, want it to start with %q", got, want)
		}
	}
}

func TestOnlyAGoodVerdictHasWarningLines(t *testing.T) {
	f := healthyFacts()
	if got := Judge(f).WarningLines; len(got) != 1 || got[0] != "Warning: lvs1 serves, lvs2 can take over." {
		t.Errorf("healthy: %q", got)
	}
	f.Nodes[1].Maintenance = true
	if got := Judge(f).WarningLines; got != nil {
		t.Errorf("during a maintenance: %q", got)
	}
}

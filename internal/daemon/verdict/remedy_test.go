package verdict

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/pair"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestRemedyIsTheFastestStep(t *testing.T) {
	silent := func(f *pair.Facts) { f.Nodes[1].Heard = now.Add(-time.Minute) }
	nobody := func(f *pair.Facts) {
		for i := range f.Routers {
			f.Routers[i].On[0].Master = false
			f.Routers[i].On[0].Bar = barred("tcp 127.0.0.1:80 is down")
		}
	}
	tests := map[string]struct {
		change func(*pair.Facts)
		want   string // begins the remedy
	}{
		"healthy":        {func(*pair.Facts) {}, ""},
		"silent standby": {silent, "make sure that lvs2 is on"},
		"standby not heard yet": {func(f *pair.Facts) {
			f.Nodes[1].Heard = time.Time{}
			f.Since = now
		}, ""},
		"standby in maintenance": {func(f *pair.Facts) {
			f.Nodes[1].Maintenance = true
		}, "run haldir maintenance off on lvs2"},
		"haldir was stopped": {func(f *pair.Facts) {
			silent(f)
			f.Nodes[1].Stopped = true
		}, "start haldir on lvs2"},
		"standby with a tracker": {func(f *pair.Facts) {
			f.Routers[0].On[1].Bar = barred("tracker uplink is down")
		}, "repair lvs2: tracker uplink is down;"},
		"drained standby": {func(f *pair.Facts) {
			f.Routers[0].On[1].Bar = hindrance.Of(hindrance.Tracker, "file /etc/haldir/drain")
		}, "if lvs2 is not kept out on purpose"},
		"replica without the key": {func(f *pair.Facts) {
			f.Routers[0].On[1].Lack = down("http 127.0.0.1:8008/primary")
		}, "if lvs2 is a replica, add leader = true"},
		"two leaders": {func(f *pair.Facts) {
			f.Routers[0].On[1].Leader = true
		}, "find out which node is the leader"},
		"unit stopped by hand": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = hindrance.Of(hindrance.UnitStopped, "wg@0.service")
		}, "run systemctl start wg@0.service on lvs1"},
		"unit that failed on the standby": {func(f *pair.Facts) {
			f.Routers[0].On[1].Lack = hindrance.Of(hindrance.FailedBefore, "a.service")
		}, "systemctl status a.service on lvs2 shows the cause; mend it, then run haldir reload there"},
		"unit that fails on both": {func(f *pair.Facts) {
			f.Routers[0].On = []pair.On{
				{Node: "lvs1", Can: true, Lack: hindrance.Of(hindrance.FailedBefore, "a.service")},
				{Node: "lvs2", Master: true, Lack: hindrance.Of(hindrance.UnitFailed, "a.service")},
			}
		}, "systemctl status a.service on lvs2 shows the cause"},
		"cloud that refused the standby": {func(f *pair.Facts) {
			f.Routers[0].On[1].Lack = hindrance.Of(hindrance.FailedBefore)
		}, "mend the cause on lvs2, then run haldir reload there"},
		"leader in maintenance": {func(f *pair.Facts) {
			f.Nodes[1].Maintenance = true
			f.Routers[0].On = []pair.On{
				{Node: "lvs1", Bar: hindrance.Of(hindrance.NotLeader), Leader: true},
				{Node: "lvs2", Bar: hindrance.Of(hindrance.Maintenance), Leader: true},
			}
		}, "if lvs2 is the leader, run haldir maintenance off there"},
		"no leader, and a replica in maintenance": {func(f *pair.Facts) {
			f.Nodes[1].Maintenance = true
			f.Routers[0].On = []pair.On{
				{Node: "lvs1", Bar: hindrance.Of(hindrance.NotLeader)},
				{Node: "lvs2", Bar: hindrance.Of(hindrance.NotLeader)},
			}
		}, "find out why the cluster has no leader"},
		"no leader": {func(f *pair.Facts) {
			f.Routers[0].On = []pair.On{
				{Node: "lvs1", Bar: hindrance.Of(hindrance.NotLeader)},
				{Node: "lvs2", Bar: hindrance.Of(hindrance.NotLeader)},
			}
		}, "find out why the cluster has no leader"},
		"standby just started":    {func(f *pair.Facts) { f.Routers[0].On[1].Bar = hindrance.Of(hindrance.Starting) }, ""},
		"other configuration":     {func(f *pair.Facts) { f.Nodes[1].OtherConfig = true }, "install the same file"},
		"firewall of the standby": {func(f *pair.Facts) { f.Nodes[1].DropsReceived = true }, "accept VRRP"},
		"silent standby in maintenance": {func(f *pair.Facts) {
			silent(f)
			f.Nodes[1].Maintenance = true
		}, "when the work is done, start haldir on lvs2 and run haldir maintenance off there"},
		"second master without haldir": {func(f *pair.Facts) {
			silent(f)
			f.Routers[0].On[1].Master = true
			f.Routers[0].On[1].Quiet = true
		}, "start haldir on lvs2, or run haldir cleanup there"},
		"address added by hand on the backup": {func(f *pair.Facts) {
			f.Routers[0].On[1].Master = true
			f.Routers[0].On[1].Quiet = true
		}, "the address was probably added by hand on lvs2"},
		"missing interface": {func(f *pair.Facts) {
			silent(f)
			for i := range f.Routers {
				f.Routers[i].On[0] = pair.On{
					Node:       "lvs1",
					Bar:        hindrance.Of(hindrance.Absent, "ens3"),
					Deaf:       true,
					Interfaces: []string{"eth0", "eth1"},
				}
			}
		}, "if the name is wrong, correct interface in the configuration of lvs1 (it has eth0 and eth1) " +
			"and run haldir reload there; otherwise set up ens3"},
		"two masters": {func(f *pair.Facts) { f.Routers[0].On[1].Master = true }, "run haldir doctor"},
		"two masters with different keys": {func(f *pair.Facts) {
			f.Routers[0].On[1].Master = true
			f.CopyKey = "copy pair.key to lvs2"
		}, "copy pair.key to lvs2"},
		"too few real servers": {func(f *pair.Facts) {
			f.Nodes[0].Unserved = []string{"web"}
		}, "lvs2 reaches them: run haldir failover on lvs1"},
		"too few on both": {func(f *pair.Facts) {
			f.Nodes[0].Unserved = []string{"web"}
			f.Nodes[1].Unserved = []string{"web"}
		}, "repair the real servers"},
		"server of the master down": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = down("process haproxy")
		}, "start haproxy on lvs1"},
		"no server on either node": {func(f *pair.Facts) {
			on := f.Routers[0].On
			on[0].Master = false
			on[1].Master = true
			on[0].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
			on[1].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
		}, "start haproxy on lvs2, or correct the tracker"},
		"checked server down": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = down("tcp 127.0.0.1:80")
		}, "start what listens on port 80 on lvs1"},
		"wrong answers": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = down("http [::1]:8080/health")
		}, "start or repair what listens on port 8080 on lvs1"},
		"named check": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = down("the shop")
		}, "start or repair the server that the shop checks on lvs1"},
		"two servers down": {func(f *pair.Facts) { f.Routers[0].On[0].Lack = down("tcp 127.0.0.1:80", "process haproxy") },
			"start what listens on port 80 and haproxy on lvs1"},
		"this node lacks ipvs": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = host("the kernel has no ip_vs")
		}, "repair lvs1: the kernel has no ip_vs"},
		"two masters with different files": {func(f *pair.Facts) {
			f.Routers[0].On[1].Master = true
			f.Nodes[1].OtherConfig = true
		}, "compare the configuration files of the nodes, such as their router_id; if two masters remain, run haldir doctor"},
		"no master, one silent": {func(f *pair.Facts) {
			nobody(f)
			silent(f)
		}, "make sure that lvs2 is on"},
		"other configuration, with a key": {func(f *pair.Facts) {
			f.Nodes[1].OtherConfig = true
			f.Keyed = true
		}, "run haldir reload --pair"},
		"other configuration, not confirmed": {func(f *pair.Facts) {
			f.Nodes[1].OtherConfig = true
			f.Keyed = true
			f.Unconfirmed = true
		}, "run haldir confirm"},
		"not served since an unconfirmed change": {func(f *pair.Facts) {
			f.Routers[0].On[0].Lack = hindrance.Of(hindrance.ServerNeverUp, "process haproxy")
			f.Unconfirmed = true
		}, "if the unconfirmed change is the cause, run haldir rollback; otherwise start haproxy on lvs1"},
		"no master, one in maintenance": {func(f *pair.Facts) {
			nobody(f)
			f.Nodes[1].Maintenance = true
		}, "run haldir maintenance off on lvs2"},
	}
	for name, test := range tests {
		f := healthy()
		test.change(&f)
		v := Judge(f)
		unwanted := test.want == "" && v.Remedy != ""
		if unwanted || !strings.HasPrefix(v.Remedy, test.want) {
			t.Errorf("%s: %s Remedy: %q, want %q", name, v.Text, v.Remedy, test.want)
		}
	}
}

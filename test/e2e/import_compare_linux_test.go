package e2e

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// importCase is a kind of configuration. {A|B} in it is A on lvs1 and B on lvs2.
type importCase struct {
	name        string
	definitions string // before the vrrp_instance
	inside      string // in the vrrp_instance VI_1, where the last value of a keyword counts
	after       string // after the vrrp_instance
	steps       string // "EVENT: the hosts with addresses [but those of haldir] [after a delay]"
	report      string // a part of the report, which names each difference
}

const beginning = `global_defs {
	vrrp_version 3
}
`

const instance = `vrrp_instance VI_1 {
	interface eth0
	virtual_router_id 51
	priority {150|100}
	advert_int 0.5
	virtual_ipaddress {
		192.0.2.100/24
	}
	notify /etc/keepalived/hook.sh
`

// secondInstance returns a second vrrp_instance, on a different interface.
func secondInstance(more string) string {
	return `vrrp_instance VI_2 {
	interface eth1
	virtual_router_id 52
	priority {150|100}
	advert_int 0.5
	virtual_ipaddress {
		198.51.100.100/24
	}
` + more + "}\n"
}

// secondInstanceOnEth0 is like secondInstance, but on the interface of the first one, with the given address.
func secondInstanceOnEth0(address, more string) string {
	move := strings.NewReplacer("198.51.100.100/24", address, "eth1", "eth0")
	return move.Replace(secondInstance(more))
}

const group = "vrrp_sync_group G {\n\tgroup {\n\t\tVI_1\n\t\tVI_2\n\t}\n"

// checkedBy returns a vrrp_script.
func checkedBy(command string, more ...string) string {
	const format = `vrrp_script chk {
	script "%s"
	interval 1
%s
}
`
	return fmt.Sprintf(format, command, strings.Join(more, "\n"))
}

// trackList returns a list of trackers.
func trackList(kind, line string) string { return "track_" + kind + " {\n\t" + line + "\n}\n" }

// hostPrograms are in /etc/keepalived on each host.
var hostPrograms = map[string]string{
	"check.sh":  "#!/bin/sh\ntest ! -e /etc/keepalived/fail\n",
	"hook.sh":   "#!/bin/sh\necho \"$$ $*\" >>/etc/keepalived/hooks\n",
	"slow.sh":   "#!/bin/sh\nsleep 12\necho \"$$ $*\" >>/etc/keepalived/hooks\n",
	"behind.sh": "#!/bin/sh\n(sleep 1; echo working && echo \"$$ $*\" >>/etc/keepalived/hooks) &\n",
	"stops.sh":  "#!/bin/sh\nif ! pidof haproxy >/dev/null; then\n\tkillall keepalived\n\texit 1\nfi\n",
	"node.sh":   "#!/bin/sh\n[ \"$1\" = \"$(hostname)\" ] && test ! -e /etc/keepalived/fail\n",
	"number":    "0\n",
}

var importCases = []importCase{
	{
		name: "one address",
		inside: "notify_master \"/etc/keepalived/hook.sh master\"\n" +
			"notify_backup \"/etc/keepalived/hook.sh backup\"\n" +
			"notify_fault \"/etc/keepalived/hook.sh fault\"\n" +
			"notify_stop \"/etc/keepalived/hook.sh stop\"\n",
		steps: "start both: lvs1\n" +
			"down lvs1 0: lvs2\n" +
			"up lvs1 0: lvs1\n" +
			"stop lvs1: lvs2\n" +
			"start lvs1: lvs1\n" +
			"crash lvs1: lvs1+lvs2",
	},
	{
		name:   "version 2 with a password",
		inside: "version 2\nadvert_int 1\nauthentication {\n\tauth_type PASS\n\tauth_pass much-too-long\n}\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:        "process with a weight",
		definitions: checkedBy("killall -0 haproxy", "weight 60"),
		inside:      trackList("script", "chk"),
		steps:       "run both: -\nstart both: lvs1\nkill lvs1: lvs2\nkill lvs2: lvs1\nrun lvs2: lvs2\nrun lvs1: lvs1",
	},
	{
		name:        "process without a weight",
		definitions: checkedBy("pgrep -x haproxy", "fall 2", "rise 2"),
		inside:      trackList("script", "chk"),
		steps:       "run both: -\nstart both: lvs1\nkill lvs1: lvs2\nkill lvs2: -\nrun lvs1: lvs1",
	},
	{
		name:        "pidof",
		definitions: checkedBy("pidof haproxy"),
		inside:      trackList("script", "chk"),
		steps:       "run both: -\nstart both: - but lvs1",
		report:      "pidof: always fails in keepalived",
	},
	{
		name:        "part of the name of a process",
		definitions: checkedBy("pgrep hapr"),
		inside:      trackList("script", "chk"),
		steps:       "run both: -\nstart both: lvs1\nkill lvs1: lvs2\nrun lvs1: lvs1",
	},
	{
		name:        "script with a weight",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      trackList("script", "chk weight -60"),
		steps:       "start both: lvs1\nfail lvs1: lvs2\nfail lvs2: lvs1\nheal lvs2: lvs2\nheal lvs1: lvs1",
	},
	{
		name:        "script that stops keepalived",
		definitions: checkedBy("/etc/keepalived/stops.sh", "fall 3", "weight -20"),
		inside:      trackList("script", "chk"),
		steps:       "run both: -\nstart both: lvs1\nkill lvs1: lvs2 but lvs2\nrun lvs1: lvs2 but lvs1",
		report:      "stops.sh: stops keepalived",
	},
	{
		name:        "script that keepalived does not find",
		definitions: checkedBy("[[ -e /etc/keepalived/fail ]] && exit 1"),
		inside:      trackList("script", "chk"),
		steps:       "start both: lvs1\nfail lvs1: lvs1",
		report:      "[[: there is no such program",
	},
	{
		name:        "script on one node",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      trackList("{script|interface}", "{chk|eth1}"),
		steps:       "start both: lvs1\nfail both: lvs2\nheal both: lvs1",
	},
	{
		name:        "script with different arguments",
		definitions: checkedBy("/etc/keepalived/node.sh {lvs1|lvs2}"),
		inside:      trackList("script", "chk"),
		steps:       "start both: lvs1\nfail lvs1: lvs2\nheal lvs1: lvs1",
	},
	{
		name:        "timeout above the interval",
		definitions: checkedBy("/etc/keepalived/check.sh", "timeout 3"),
		inside:      trackList("script", "chk"),
		steps:       "start both: lvs1\nfail lvs1: lvs2\nheal lvs1: lvs1",
	},
	{
		name:        "nopreempt on both nodes",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      "nopreempt\n" + trackList("script", "chk"),
		steps:       "start lvs1: lvs1\nstart lvs2: lvs1\nfail lvs1: lvs2\nheal lvs1: lvs2\nstop lvs2: lvs1",
	},
	{
		name:        "nopreempt on the preferred node",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      "{nopreempt|preempt}\n" + trackList("script", "chk weight -60"),
		steps:       "start lvs1: lvs1\nstart lvs2: lvs1\nfail lvs1: lvs2\nheal lvs1: lvs2 but lvs1",
		report:      "only lvs1 has nopreempt",
	},
	{
		name:        "nopreempt on the other node",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      "{preempt|nopreempt}\n" + trackList("script", "chk weight -60"),
		steps:       "start lvs1: lvs1\nstart lvs2: lvs1\nfail lvs1: lvs1 but lvs2\nheal lvs1: lvs1",
		report:      "only lvs2 has nopreempt",
	},
	{
		name:   "nopreempt of a master",
		inside: "state {MASTER|BACKUP}\nnopreempt\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
		report: "nopreempt: keepalived ignores it with state MASTER",
	},
	{
		name:   "preempt_delay",
		inside: "preempt_delay 5\n",
		steps:  "start lvs1: lvs1\nstart lvs2: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1 after 5s",
	},
	{
		name:        "crosswise",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      trackList("script", "chk weight -60"),
		after:       secondInstance("priority {100|150}\n" + trackList("script", "chk weight -60")),
		steps: "start both: lvs1+lvs2\n" +
			"fail lvs1: lvs2\n" +
			"heal lvs1: lvs1+lvs2\n" +
			"stop lvs2: lvs1\n" +
			"start lvs2: lvs1+lvs2",
	},
	{
		name:  "sync group",
		after: secondInstance("") + group + "notify /etc/keepalived/hook.sh\n}\n",
		steps: "start both: lvs1\ndown lvs1 1: lvs2\nup lvs1 1: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:        "weights in a sync group",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		after:       secondInstance("") + group + trackList("script", "chk weight -60") + "}\n",
		steps:       "start both: lvs1\nfail lvs1: lvs2\nfail lvs2: lvs1\nheal lvs2: lvs2\nheal lvs1: lvs1",
	},
	{
		name:        "weights in a member of a sync group",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      trackList("script", "chk weight -60"),
		after:       secondInstance("") + group + "}\n",
		steps:       "start both: lvs1\nfail lvs1: lvs1\nfail lvs2: lvs1",
		report:      "its weight does not count",
	},
	{
		name:   "weighted interface in a member of a sync group",
		inside: trackList("interface", "eth1 weight -60"),
		after:  secondInstanceOnEth0("192.0.2.101/24", "") + group + "}\n",
		steps:  "start both: lvs1\ndown lvs1 1: lvs1",
		report: "its weight does not count",
	},
	{
		name:   "sync group with one member",
		inside: "notify_master \"/etc/keepalived/hook.sh member\"\n",
		after:  "vrrp_sync_group G {\n\tgroup {\n\t\tVI_1\n\t}\n\tnotify_fault \"/etc/keepalived/hook.sh group\"\n}\n",
		steps:  "start both: lvs1\ndown lvs1 0: lvs2\nup lvs1 0: lvs1",
	},
	{
		name:        "number in a file",
		definitions: "track_file fil {\n\tfile /etc/keepalived/number\n}\n",
		inside:      trackList("file", "fil"),
		steps: "start both: lvs1\n" +
			"write lvs1 -60: lvs2\n" +
			"write lvs1 0: lvs1\n" +
			"write lvs2 80: lvs2\n" +
			"write lvs2 -254: lvs1",
	},
	{
		name:        "number in a file with weight 0",
		definitions: "track_file fil {\n\tfile /etc/keepalived/number\n\tweight 0\n}\n",
		inside:      trackList("file", "fil"),
		steps:       "start both: lvs1\nwrite lvs1 1: lvs2\nwrite lvs1 0: lvs1",
	},
	{
		name:   "interface",
		inside: trackList("interface", "eth1"),
		steps:  "start both: lvs1\ndown lvs1 1: lvs2\ndown lvs2 1: -\nup lvs1 1: lvs1",
	},
	{
		name:   "interface with a weight",
		inside: trackList("interface", "eth1 weight -60"),
		steps:  "start both: lvs1\ndown lvs1 1: lvs2\ndown lvs2 1: lvs1\nup lvs2 1: lvs2",
	},
	{
		name:   "IPv4 and IPv6 with one router ID",
		inside: "virtual_router_id 52\n",
		after:  secondInstanceOnEth0("2001:db8::100/64", "notify_master \"/etc/keepalived/hook.sh six\"\n"),
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:   "unicast",
		inside: "unicast_src_ip {192.0.2.11|192.0.2.12}\nunicast_peer {\n\t{192.0.2.12|192.0.2.11}\n}\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name: "routes and rules",
		inside: "virtual_routes {\n" +
			"\t10.0.0.0/8 via 192.0.2.11 dev eth0 metric 50\n" +
			"\tblackhole 198.18.1.0/24\n" +
			"\tdefault via 192.0.2.12 dev eth0 onlink table 1\n" +
			"}\n" +
			"virtual_rules {\n" +
			"\tfrom 192.0.2.100 table 1 priority 100\n" +
			"}\n",
		steps: "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name: "excluded addresses",
		inside: "virtual_ipaddress_excluded {\n" +
			"\t192.0.2.101\n" +
			"\t198.51.100.101/24 dev eth1 label eth1:x\n" +
			"\t2001:db8::101/64\n" +
			"}\n",
		steps: "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name: "different notifications",
		inside: "notify_master \"/etc/keepalived/hook.sh {first|second}\"\n" +
			"notify_backup \"/etc/keepalived/hook.sh backup\"\n",
		steps: "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:   "notification on one node",
		inside: "{preempt|notify_master \"/etc/keepalived/hook.sh promote\"}\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2",
	},
	{
		name:   "notification in the background",
		inside: "notify_master \"/etc/keepalived/behind.sh late\"\n",
		steps:  "start lvs1: lvs1",
	},
	{
		name:   "slow notification",
		inside: "notify_master \"/etc/keepalived/slow.sh {first|second}\"\n",
		steps:  "start lvs1: lvs1\nrun lvs1: lvs1\nrun lvs1: lvs1\nrun lvs1: lvs1\nrun lvs1: lvs1",
	},
	{
		name:        "included files",
		definitions: "include /etc/keepalived/conf.d/*.conf\n",
		inside:      trackList("script", "chk"),
		steps:       "start both: lvs1\nfail lvs1: lvs2\nheal lvs1: lvs1",
	},
	{
		name:        "conditions",
		definitions: "@lvs1 $PRIORITY=90\n@lvs2 $PRIORITY=110\n",
		inside:      "priority $PRIORITY\n",
		steps:       "start both: lvs2\nstop lvs2: lvs1",
	},
	{
		name:        "mistakes",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      "priority {150;|110}\nnopreemptt\n" + trackList("script", "chk;"),
		steps:       "start both: lvs2\nfail lvs2: lvs2",
		report:      "priority 150;: not a number",
	},
	{
		name:   "virtual MAC address",
		inside: "use_vmac\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:   "owner of the addresses",
		inside: "priority {255|100}\nstate {MASTER|BACKUP}\n",
		steps:  "start both: lvs1\nstop lvs1: lvs2\nstart lvs1: lvs1",
	},
	{
		name:  "start without a link",
		steps: "down lvs1 0: -\nstart lvs2: lvs2\nstart lvs1: lvs2\nup lvs1 0: lvs1",
	},
	{
		name:        "start while a tracker is down",
		definitions: checkedBy("killall -0 haproxy"),
		inside:      trackList("script", "chk"),
		steps:       "run lvs2: -\nstart lvs2: lvs2\nstart lvs1: lvs2 but lvs2\nrun lvs1: lvs1",
		report:      "until this was up once",
	},
	{
		name:        "start while a script fails",
		definitions: checkedBy("/etc/keepalived/check.sh"),
		inside:      trackList("script", "chk"),
		steps:       "fail lvs1: -\nstart lvs1: -\nstart lvs2: lvs2\nstop lvs2: -\nheal lvs1: lvs1",
	},
}

// alternatives matches {A|B}, with A as $1 and B as $2.
var alternatives = regexp.MustCompile(`\{([^{}|\n]*)\|([^{}|\n]*)\}`)

// haldirProgram returns the program that the hosts run as haldir.
func haldirProgram() string {
	own, _ := os.Executable()
	return cmp.Or(os.Getenv("HALDIR_BINARY"), own)
}

// TestImportedPairs plays the same events on a pair with keepalived and on one with the imported file. The
// addresses, routes, rules and hooks must be the same, except where the report names the difference.
func TestImportedPairs(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	for _, program := range []string{"keepalived", "killall"} {
		testenv.Program(t, "keepalived", program)
	}
	var all sync.WaitGroup
	slots := make(chan struct{}, 8) // the hosts mostly wait
	for _, c := range importCases {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(c.name, c.play)
		})
	}
	all.Wait()
}

// files returns the files of /etc/keepalived for each host.
func (c importCase) files() nodeFiles {
	config := beginning + c.definitions + instance + c.inside + "}\n" + c.after
	files := nodeFiles{}
	choices := map[string]string{"lvs1": "$1", "lvs2": "$2"} // see alternatives
	for node, choice := range choices {
		files[node] = map[string]string{
			"keepalived.conf":    alternatives.ReplaceAllString(config, choice),
			"conf.d/a.conf":      checkedBy("/etc/keepalived/check.sh"),
			"haldir/haldir.toml": "",
		}
		for name, text := range hostPrograms {
			files[node][name] = text
		}
	}
	return files
}

func (c importCase) play(t *testing.T) {
	files := c.files()
	original := newPair(t, "keepalived --dont-fork --log-console --no-syslog --log-detail --vrrp", files)
	const file = "/etc/keepalived/haldir/haldir.toml"
	imported := newPair(t, "haldir run --uptime 1h -c "+file, files)
	first, second := imported.hosts[0], imported.hosts[1]
	config, report := imported.importOn(first, "/etc/keepalived/keepalived.conf", second.dir+"/keepalived.conf")
	first.Write(file, config, 0o600)
	second.Write(file, config, 0o600)
	t.Logf("%s\n%s", config, report)
	first.Run("haldir check --director -c " + file)
	unexplainedDifference := strings.Contains(c.steps, " but ") && c.report == ""
	if !strings.Contains(report, c.report) || unexplainedDifference {
		t.Errorf("the report lacks %q", c.report)
	}
	for line := range strings.Lines(c.steps) {
		playStep(t, original, imported, strings.TrimSpace(line))
	}
}

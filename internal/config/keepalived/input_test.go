package keepalived

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const instance = `vrrp_instance VI_1 {
	interface eth0
	virtual_router_id 51
	virtual_ipaddress {
		192.0.2.1/24
	}
}
`

// Mistakes have the same effect as in keepalived, and are reported.
func TestBadInput(t *testing.T) {
	const held = `addresses = ["192.0.2.1/24"]`
	line := func(text string) string {
		return strings.Replace(instance, "\tinterface", "\t"+text+"\n\tinterface", 1)
	}
	second := strings.NewReplacer("VI_1", "VI_2", "51", "52", "192.0.2.1/", "192.0.2.2/").Replace(instance)
	instanceAt := strings.Index(tracked, "vrrp_instance")
	for _, test := range []struct{ name, text, want, says string }{
		{"truncated", instance + "vrrp_instance VI_2 {\n\tinterface eth1\n", held,
			"keepalived.conf:8: vrrp_instance VI_2: the file ends inside this block"},
		{"Windows", strings.ReplaceAll(instance, "\n", "\r\n"), held, ""},
		{"Latin-1", "# Gr\xfc\xdfe\n" + instance, held, ""},
		{"byte order mark", "\xef\xbb\xbf" + instance, held, ""},
		{"UTF-16", utf16(instance), held, ""},
		{"missing include", instance + "include conf.d/*.conf\n", held,
			"keepalived.conf:8: conf.d/*.conf: keepalived ignores this include"},
		{"circular include", instance + "include keepalived.conf\n", held,
			"keepalived.conf:8: keepalived.conf: keepalived.conf includes itself"},
		{"missing closing brace",
			strings.Replace(instance, "\tvirtual_ipaddress", "\tauthentication {\n\tvirtual_ipaddress", 1),
			"addresses = []", "keepalived.conf:5: virtual_ipaddress: keepalived ignores this here"},
		{"unknown block", strings.Replace(instance, "\tvirtual_ipaddress", "\tauthentcation {\n\t}\n\tvirtual_ipaddress", 1),
			"addresses = []",
			"keepalived.conf:4: authentcation: unknown to keepalived, which ignores it (did you mean authentication?)"},
		{"extra closing brace", instance + "}\n", held, ""},
		{"semicolon after an address", strings.Replace(instance, "/24", ";", 1), "addresses = []",
			"keepalived.conf:5: 192.0.2.1;: not an address, so keepalived ignores it"},
		{"semicolon after a tracker",
			strings.Replace(strings.Replace(tracked, "COMMAND", "pidof nginx", 1), "\t\task\n", "\t\task;\n", 1), held,
			"keepalived.conf:11: ask;: keepalived ignores it, because no such script"},
		{"unpaired quotation mark", line(`notify "/bin/ask`), held,
			"keepalived.conf:2: notify \"/bin/ask: has an unpaired quotation mark"},
		{"address and port in one word",
			instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.2:80 {\n}\n}\n",
			held, "keepalived.conf:11: real_server 192.0.2.2:80: not an address"},
		{"names of other nodes", "@one global_defs {\n@one }\n" + instance, held,
			"keepalived.conf: @one: no line with @ is for lvs1"},
		{"auth_type in lower case", line("authentication {\n\tauth_type pass\n\tauth_pass secret\n\t}"), held,
			"keepalived.conf:2: authentication: keepalived sends no password"},
		{"block in one line", line("authentication { auth_type PASS auth_pass secret }"), held,
			"keepalived.conf:2: authentication: keepalived sends no password"},
		{"lvs_method in lower case",
			instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlb_kind dr\nreal_server 192.0.2.2 80 {\n}\n}\n",
			`forward = "nat"`,
			"keepalived.conf:8: virtual_server 192.0.2.1 80: has no lvs_method that keepalived knows"},
		{"scheduler in upper case",
			instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlb_kind DR\nlb_algo RR\nreal_server 192.0.2.2 80 {\n}\n}\n",
			held, "keepalived.conf:11: RR: unknown to keepalived, which uses wlc"},
		{"no protocol", instance + "virtual_server 192.0.2.1 80 {\nlb_kind DR\nreal_server 192.0.2.2 80 {\n}\n}\n",
			`protocol = "udp"`,
			"keepalived.conf:8: virtual_server 192.0.2.1 80: has no protocol, so keepalived uses UDP"},
		{"sync group without a list", instance + second + "vrrp_sync_group G {\nVI_1\n}\n", held,
			"keepalived.conf:16: VI_1: unknown to keepalived"},
		{"not an address", strings.Replace(instance, "\t\t192.0.2.1/24\n", "\t\t192.0.2.1/24\n\t\t192.0.2.256\n", 1), held,
			"keepalived.conf:6: 192.0.2.256: not an address"},
		{"not a number", line("priority 150;"), "priority = { lvs1 = 100, lvs2 = 90 }",
			"keepalived.conf:2: priority 150;: not a number from 1 to 255, so keepalived uses 100"},
		{"misspelt priority of a master", line("state MASTER\n\tprioritiy 150"),
			"priority = { lvs1 = 255, lvs2 = 90 }",
			"keepalived.conf:1: vrrp_instance VI_1: has state MASTER and no priority, so its priority is 255"},
		{"equals sign", line("priority = 150"), "priority = { lvs1 = 100, lvs2 = 90 }",
			"keepalived.conf:2: priority = 150: not a number"},
		{"keyword of keepalived 1", line("notify_primary /bin/ask"), held,
			"keepalived.conf:2: notify_primary: unknown to keepalived"},
		{"addresses of two families",
			strings.Replace(instance, "\t\t192.0.2.1/24\n", "\t\t192.0.2.1/24\n\t\t2001:db8::1/64\n", 1), held,
			"keepalived.conf:6: 2001:db8::1/64: keepalived ignores it, because the first address has a different family"},
		{"no interface", second + strings.Replace(instance, "interface eth0", "", 1), `addresses = ["192.0.2.2/24"]`,
			"keepalived.conf:8: vrrp_instance VI_1: has no interface, so keepalived ignores it"},
		{"hexadecimal virtual_router_id", second + strings.Replace(instance, "51", "0x33", 1),
			`addresses = ["192.0.2.2/24"]`,
			"keepalived.conf:8: vrrp_instance VI_1: has no virtual_router_id from 1 to 255"},
		{"two names in a line", line("track_interface {\n\t\teth1 eth2 weight -9\n\t}"), held,
			"keepalived.conf:3: eth1 eth2 weight -9: keepalived ignores the line"},
		{"undefined variable", line("authentication {\n\tauth_type PASS\n\tauth_pass $PASS\n\t}"),
			`authentication = "$PASS"`, "keepalived.conf:4: $PASS: is not defined, so keepalived reads it as text"},
		{"script defined later", tracked[instanceAt:] + strings.Replace(tracked[:instanceAt], "COMMAND", "pidof nginx", 1),
			held, "keepalived.conf:8: ask: keepalived ignores it, because no such script is defined before it"},
		{"arguments without quotes", line("notify_master /bin/ask master"), held,
			"keepalived.conf:2: notify_master /bin/ask master: keepalived reads master as a user"},
		{"endless variables", instance + "$A=${B}\n$B=${A}\nvrrp_script ${A} {\n}\n", held,
			"keepalived.conf:10: vrrp_script ${"},
		{"port that is in use",
			instance + "virtual_server 192.0.2.1 0 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.2 0 {\n}\n}\nvirtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.2 80 {\n}\n}\n",
			held,
			"keepalived.conf:14: [[service]]: is only a comment in the result: tcp 192.0.2.1:80 is already in use, at keepalived.conf:8"},
	} {
		t.Run(test.name, func(t *testing.T) {
			text, report := imported(t, test.text, nil)
			if !strings.Contains(text, test.want) {
				t.Errorf("no %s in\n%s", test.want, text)
			}
			if !strings.Contains(report, test.says) || (test.says == "" && report != "") {
				t.Errorf("the report does not have %q:\n%s", test.says, report)
			}
		})
	}
}

// Included files of another node are next to the copy of its keepalived.conf. Files of this machine
// are never used.
func TestIncludesOfAnotherNode(t *testing.T) {
	const including = "include /etc/keepalived/conf.d/*.conf\n"
	backup := strings.Replace(instance, "\tinterface", "\tpriority 90\n\tinterface", 1)
	files := fstest.MapFS{
		"etc/keepalived/keepalived.conf": {Data: []byte(including)},
		"etc/keepalived/conf.d/a.conf":   {Data: []byte(instance)},
		"root/lvs2/keepalived.conf":      {Data: []byte(including)},
		"root/lvs2/conf.d/a.conf":        {Data: []byte(backup)},
		"root/lvs2.conf":                 {Data: []byte(including)},
	}
	first := Source{Node: "lvs1", Path: "/etc/keepalived/keepalived.conf", Name: "keepalived.conf"}
	second := Source{Node: "lvs2", Path: "/root/lvs2/keepalived.conf", Name: "lvs2/keepalived.conf"}
	result, err := Import(files, []Source{first, second})
	if err != nil || !strings.Contains(result.Text, "priority = { lvs1 = 100, lvs2 = 90 }") {
		t.Errorf("the whole folder: %v\n%v", err, result)
	}
	_, err = Import(files, []Source{first, {Node: "lvs2", Path: "/root/lvs2.conf", Name: "lvs2.conf"}})
	if err == nil || !strings.Contains(err.Error(), "lvs2.conf:1: the included files are missing here") {
		t.Errorf("only the file: %v", err)
	}
}

// utf16 writes ASCII as Windows does.
func utf16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

// TestPeersFromFilesOfBothNodes verifies that no node needs unicast_src_ip if the files of both nodes are
// given, because each file has the address of the other node.
func TestPeersFromFilesOfBothNodes(t *testing.T) {
	with := func(peer string) []byte {
		return []byte(strings.Replace(instance, "\tinterface", "\tunicast_peer {\n\t\t"+peer+"\n\t}\n\tinterface", 1))
	}
	files := fstest.MapFS{"a": {Data: with("192.0.2.12")}, "b": {Data: with("192.0.2.11")}}
	const missing = "peers must contain the address of each node"
	both, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a"}, {Node: "lvs2", Path: "/b", Name: "b"}})
	if err != nil {
		t.Fatal(err)
	}
	hasPeers := strings.Contains(both.Text, "peers = [\"192.0.2.11\", \"192.0.2.12\"]\n")
	if !hasPeers || strings.Contains(reported(both), missing) {
		t.Errorf("of both:\n%s\n%s", both.Text, reported(both))
	}
	one, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a"}, {Node: "lvs2", Priority: 90}})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(reported(one), missing) {
		t.Errorf("of one:\n%s\n%s", one.Text, reported(one))
	}
	// keepalived has the virtual address too while it is master.
	here := func(ifname string) []netip.Prefix {
		return map[string][]netip.Prefix{"eth0": {
			netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("192.0.2.11/24"), netip.MustParsePrefix("192.0.2.1/24"),
		}}[ifname]
	}
	itself, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a", Here: here}, {Node: "lvs2", Priority: 90}})
	if err != nil {
		t.Fatal(err)
	}
	completed := strings.Contains(itself.Text, "peers = [\"192.0.2.11\", \"192.0.2.12\"]")
	if !completed || !strings.Contains(reported(itself), "192.0.2.11 was added, which this machine has on eth0") {
		t.Errorf("on the node itself:\n%s\n%s", itself.Text, reported(itself))
	}
}

// Notes with the same text are merged.
func TestSameNotes(t *testing.T) {
	_, report := pair(t,
		"global_defs {\n\tenable_traps\n}\n"+instance,
		"global_defs {\n\tenable_traps\n\tenable_dbus\n}\n"+instance)
	const text = "haldir has no SNMP, D-Bus or dump files: use `haldir status --json`, or the metrics at [api] listen"
	if want := "a:2: enable_traps, enable_dbus: " + text + " (also b:2, :3)\n"; report != want {
		t.Errorf("got\n%s\nwant\n%s", report, want)
	}
}

// TestProgramsOfServices translates the programs that keepalived runs for a pool and its real servers.
func TestProgramsOfServices(t *testing.T) {
	text, report := imported(t, instance+`virtual_server 192.0.2.1 3306 {
	protocol TCP
	lvs_method DR
	quorum_down "/usr/local/bin/page mail" root
	real_server 192.0.2.11 3306 {
		notify_down /usr/local/bin/mysql.sh root
		notify_up "/usr/local/bin/page up" root
		TCP_CHECK {
		}
	}
	real_server 192.0.2.12 3306 {
		notify_down /usr/local/bin/mysql.sh root
		notify_up "/usr/local/bin/page 12" root
		TCP_CHECK {
		}
	}
}
`, map[string]string{"/usr/local/bin/mysql.sh": "#!/bin/sh\npkill keepalived\n"})
	const want = `[service.notify]
quorum_lost = ["/usr/local/bin/page", "mail"]
real_down = ["/usr/local/bin/mysql.sh"]
real_up = ["/usr/local/bin/page", "up"]
user = "root"
`
	if !strings.Contains(text, want) || !strings.Contains(text, `track = [{ service = "mysql", below = "quorum" }]`) {
		t.Errorf("the result has no tracker, or no\n%s\n%s", want, text)
	}
	for _, says := range []string{
		"keepalived.conf:20: notify_up /usr/local/bin/page 12 root: was left out, because all real servers of a service share one program, that of line 14",
	} {
		if !strings.Contains(report, says) {
			t.Errorf("the report lacks %q:\n%s", says, report)
		}
	}
}

// A program or script that differs between the nodes stays so.
func TestCommandsThatDiffer(t *testing.T) {
	on := func(address string) string {
		return strings.NewReplacer(
			"COMMAND", "/bin/ask "+address,
			"\tinterface", "\tnotify \"/bin/follow "+address+"\"\n\tinterface",
		).Replace(tracked)
	}
	text, _ := pair(t, on("192.0.2.11"), on("192.0.2.12"))
	for _, want := range []string{
		`script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/ask 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/ask 192.0.2.12 \"$@\";; esac", "sh"], every = "1s"`,
		`any = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/follow 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/follow 192.0.2.12 \"$@\";; esac", "sh"]`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

// pair imports the files of two nodes.
func pair(t *testing.T, a, b string) (string, string) {
	t.Helper()
	files := fstest.MapFS{
		"a":        {Data: []byte(a)},
		"b":        {Data: []byte(b)},
		"opt/stop": {Data: []byte("#!/bin/sh\nkillall keepalived\n")},
	}
	result, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a"}, {Node: "lvs2", Path: "/b", Name: "b"}})
	if err != nil {
		t.Fatal(err)
	}
	return result.Text, reported(result)
}

func TestPairs(t *testing.T) {
	without := strings.Replace(instance, "/24", "", 1)
	line := func(file, text string) string { return strings.Replace(file, "\tinterface", text+"\n\tinterface", 1) }
	weighted := line(instance, "\ttrack_interface {\n\t\teth1 weight -60\n\t}")
	database := instance + "virtual_server 192.0.2.1 3306 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 3306 {\nnotify_down /opt/stop\nTCP_CHECK {\nconnect_timeout 3\n}\n}\n}\n"
	process := strings.Replace(tracked, "COMMAND", "pidof nginx", 1)
	for _, test := range []struct{ name, a, b, want, says string }{
		{"interfaces with different names", instance, strings.Replace(instance, "eth0", "ens3", 1),
			`interface = '{{ GetAllInterfaces | include "network" "192.0.2.0/24" | attr "name" }}'`, ""},
		{"interfaces with different names, and no network", without, strings.Replace(without, "eth0", "ens3", 1),
			`interface = '{{ GetAllInterfaces | include "name" "^(ens3|eth0)$" | attr "name" }}'`, ""},
		{"an interface only on the second node, and no network",
			strings.Replace(without, "interface eth0", "unicast_peer {\n192.0.2.3\n}", 1), without,
			`interface = "eth0"`, `interface = "eth0": exists only on lvs2`},
		{"nopreempt of a master", line(instance, "\tstate MASTER\n\tpriority 150\n\tnopreempt"), instance,
			"priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			"a:4: nopreempt: keepalived ignores it with state MASTER"},
		{"nopreempt on both nodes, with weights", line(weighted, "\tnopreempt"), line(weighted, "\tnopreempt"),
			"preempt = false", ""},
		{"nopreempt on one node, with weights", line(weighted, "\tnopreempt\n\tpriority 150"), weighted,
			"priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			"a:1: VI_1: only lvs1 has nopreempt, but haldir has one setting for all nodes. It was left out, because weights move the addresses only with preemption. So the addresses return to lvs1"},
		{"nopreempt on the other node, with weights", line(weighted, "\tnopreempt"), line(weighted, "\tpriority 150"),
			"priority = { lvs1 = 100, lvs2 = 150 }\naddresses", "The node with the highest priority always takes over"},
		{"nopreempt on the preferred node", line(instance, "\tnopreempt\n\tpriority 150"), instance, "preempt = false", ""},
		{"nopreempt on the other node", line(instance, "\tnopreempt"), line(instance, "\tpriority 150"),
			"priority = { lvs1 = 100, lvs2 = 150 }\naddresses", ""},
		{"virtual_router_id", instance, strings.Replace(instance, "51", "52", 1), "router_id = 51",
			"b:3: router_id = 52: is different on lvs2: 51 now applies to all nodes. In keepalived the nodes ignore each other"},
		{"tracker on one node", process, instance,
			`track = [{ script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec pidof nginx \"$@\";; esac", "sh"]`, ""},
		{"program on one node", line(instance, "\tnotify /bin/page"), instance,
			`any = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/page \"$@\";; esac", "sh"]`, ""},
		{"database on each node", database, strings.Replace(database, "192.0.2.11", "192.0.2.12", 1),
			"[[service.real]]\naddress = \"local\"\n", `became "local", the node itself`},
		{"one database", database, database, `track = [{ service = "mysql", below = "quorum" }]`, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			text, report := pair(t, test.a, test.b)
			if !strings.Contains(text, test.want) {
				t.Errorf("no %s in\n%s", test.want, text)
			}
			if !strings.Contains(report, test.says) || (test.says == "" && strings.Contains(report, "lvs")) {
				t.Errorf("the report does not have %q:\n%s", test.says, report)
			}
		})
	}
}

// If the nodes have different IDs for what seems to be one virtual router, the report names them as the cause. It does
// not ask for the file of the other node, which was given.
func TestSeparatedRouters(t *testing.T) {
	other := strings.Replace(instance, "51", "52", 1)
	const ids = "a:3: virtual_router_id 51, virtual_router_id 52: lvs1 and lvs2 have different IDs and "
	for name, test := range map[string]struct{ b, says string }{
		"different addresses": {strings.Replace(other, "192.0.2.1/", "192.0.2.2/", 1),
			ids + "addresses for VI_1, so neither takes over from the other"},
		"no address": {strings.Replace(other, "\tvirtual_ipaddress", "\tauthentication {\n\tvirtual_ipaddress", 1),
			ids + "addresses for VI_1"},
		"different names": {strings.Replace(other, "VI_1", "VI_2", 1), ids + "names for 192.0.2.1"},
	} {
		_, report := pair(t, instance, test.b)
		if !strings.Contains(report, test.says) || strings.Contains(report, "is known for only one node") {
			t.Errorf("%s: the report does not have %q:\n%s", name, test.says, report)
		}
	}
}

// The kind of a note decides under which heading the user reads it.
func TestLostNopreemptIsADecision(t *testing.T) {
	weighted := strings.Replace(instance, "\tinterface", "\ttrack_interface {\n\t\teth1 weight -60\n\t}\n\tinterface", 1)
	nopreempt := strings.Replace(weighted, "\tinterface", "\tnopreempt\n\tinterface", 1)
	files := fstest.MapFS{"a": {Data: []byte(nopreempt)}, "b": {Data: []byte(weighted)}}
	result, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a"}, {Node: "lvs2", Path: "/b", Name: "b"}})
	if err != nil || len(result.Notes) != 1 || result.Notes[0].Kind != Do {
		t.Errorf("%v, %+v, want one decision", err, result)
	}
}

func TestServicesThatDiffer(t *testing.T) {
	const service = "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\nweight 2\nTCP_CHECK {\n}\n}\n}\n"
	other := strings.Replace(service, "weight 2", "weight 3", 1)
	other = strings.Replace(other, "real_server",
		"lvs_sched rr\nreal_server 192.0.2.12 80 {\nTCP_CHECK {\n}\n}\nreal_server", 1)
	files := fstest.MapFS{"a": {Data: []byte(instance + service)}, "b": {Data: []byte(instance + other)}}
	for _, test := range []struct {
		first, second string
		says          []string
	}{
		{"a", "b", []string{
			`b:11: scheduler = "rr", [[service.real]] "192.0.2.12": exists only on lvs2, and now applies to all nodes (also :12)`,
			"b:17: weight = 3: is different on lvs2: 2 now applies to all nodes",
		}},
		{"b", "a", []string{
			`b:11: scheduler = "rr", [[service.real]] "192.0.2.12": is missing on lvs2, and now applies to all nodes (also :12)`,
		}},
	} {
		result, err := Import(files, []Source{
			{Node: "lvs1", Path: "/" + test.first, Name: test.first},
			{Node: "lvs2", Path: "/" + test.second, Name: test.second},
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, says := range test.says {
			if report := reported(result); !strings.Contains(report, says) {
				t.Errorf("the report lacks %q:\n%s", says, report)
			}
		}
	}
}

func TestOtherFiles(t *testing.T) {
	const templateText = "vrrp_script a {\nscript \"docker inspect -f '{{.State}}' a\"\n}\nvrrp_instance {{ name }} {\n}\n"
	template := fstest.MapFS{"a": {Data: []byte(templateText)}}
	_, err := Import(template, []Source{{Path: "/a", Name: "a"}})
	if err == nil || !strings.Contains(err.Error(), "a:4: this is a template") {
		t.Errorf("a template: %v", err)
	}
	variable := strings.Replace(instance, "\tinterface", "\tpriority ${PRIORITY}\n\tinterface", 1)
	container := fstest.MapFS{"a": {Data: []byte("@lvs1 $PRIORITY=150\n@lvs2 $PRIORITY=100\n" + variable)}}
	_, err = Import(container, []Source{{Node: "lvs3", Path: "/a", Name: "a"}})
	undefined := err != nil && strings.Contains(err.Error(), "a:4: ${PRIORITY} is not defined")
	if !undefined || !strings.Contains(err.Error(), "no line with @ is for lvs3") {
		t.Errorf("a variable that is set for other nodes: %v", err)
	}
	if _, err := Import(container, []Source{{Path: "/a", Name: "a"}}); err != nil {
		t.Errorf("a variable that is set for all nodes: %v", err)
	}
	for name, text := range map[string]string{
		"empty":  "",
		"nginx":  "server {\n  listen 80;\n}\n",
		"haldir": "[[vrrp]]\nname = \"edge\"\n",
		"binary": "\x7fELF\x00\x01{}{}",
	} {
		files := fstest.MapFS{"a": {Data: []byte(text)}}
		_, err := Import(files, []Source{{Path: "/a", Name: "a"}})
		if err == nil || !strings.Contains(err.Error(), "a: not a keepalived configuration") {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, err = Import(fstest.MapFS{}, []Source{{Path: "/a", Name: "a"}})
	if err == nil || !strings.Contains(err.Error(), "reading a: ") {
		t.Errorf("a file that is missing: %v", err)
	}
}

// TestSample recognises the sample file of Debian's package.
func TestSample(t *testing.T) {
	const name = "/etc/keepalived/keepalived.conf.sample"
	testenv.Long(t)
	testenv.Program(t, "keepalived", "keepalived")
	if _, err := Import(os.DirFS("/"), []Source{{Path: name, Name: name}}); !errors.Is(err, ErrSample) {
		t.Errorf("got %v", err)
	}
}

func TestManyServers(t *testing.T) {
	testenv.Long(t)
	var b strings.Builder
	b.WriteString(instance)
	const many = 10_000
	for i := range many {
		fmt.Fprintf(&b, "virtual_server 192.0.2.1 %d {\n\tlb_kind DR\n\tprotocol TCP\n\treal_server 192.0.2.11 %d {\n\t\tTCP_CHECK {\n\t\t}\n\t}\n}\n",
			i+1, i+1)
	}
	text, _ := imported(t, b.String(), nil)
	if n := strings.Count(text, "\n[[service]]\n"); n != many {
		t.Errorf("%d services, want %d", n, many)
	}
}

// Each keyword of keepalived that matters changes the result or the report.
func TestNothingIsDroppedInSilence(t *testing.T) {
	second := strings.NewReplacer("VI_1", "VI_2", "51", "52", "192.0.2.1/", "192.0.2.2/").Replace(instance)
	tracking := tracked[strings.Index(tracked, "vrrp_instance"):]
	around := map[string]string{
		"":                "KEY\n" + instance,
		"global_defs":     "global_defs {\nKEY\n}\n" + instance,
		"vrrp_instance":   "vrrp_instance VI_1 {\nKEY\n" + strings.TrimPrefix(instance, "vrrp_instance VI_1 {\n"),
		"vrrp_sync_group": instance + second + "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\nKEY\n}\n",
		"vrrp_script":     strings.Replace(tracked, "script \"COMMAND\"", "script /bin/ask\nKEY", 1),
		"virtual_server":  instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nlvs_sched sh\nquorum 2\nKEY\nreal_server 192.0.2.11 80 {\nweight 9\nHTTP_GET {\n}\n}\nreal_server 192.0.2.12 80 {\n}\n}\n",
		"real_server":     instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\nHTTP_GET {\n}\nKEY\n}\n}\n",
		"url":             instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\nHTTP_GET {\nurl {\nKEY\n}\n}\n}\n}\n",
		"vrrp_track_process": "vrrp_track_process ask {\nprocess a\nKEY\n}\n" +
			strings.Replace(tracking, "track_script", "track_process", 1),
		"track_file": "track_file ask {\nfile /a\nKEY\n}\n" + strings.Replace(tracking, "track_script", "track_file", 1),
	}
	for _, check := range []string{
		"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "MISC_CHECK", "PING_CHECK", "UDP_CHECK",
	} {
		own := ""
		if check == "MISC_CHECK" {
			own = "misc_path /bin/ask\n"
		}
		around[check] = instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\n" +
			check + " {\n" + own + "KEY\n}\n}\n}\n"
	}
	// These are the default, or have no effect in these files.
	silent := map[string]bool{}
	for _, s := range []string{
		"global_defs script_user",
		"vrrp_instance accept", "vrrp_instance preempt", "vrrp_instance interface", "vrrp_instance virtual_router_id",
		"vrrp_instance v3_checksum_as_v2",
		"vrrp_sync_group global_tracking", "vrrp_sync_group sync_group_tracking_weight",
		"url regex_options",
		"MISC_CHECK delay_before_retry", "PING_CHECK connect_port", "vrrp_instance old_unicast_checksum",
	} {
		silent[s] = true
	}
	for block, file := range around {
		before, known := imported(t, strings.Replace(file, "KEY", "", 1), nil)
		for key, explanation := range keywords[block] {
			if explanation == noNeed || explanation == aboutMail {
				continue
			}
			text := key + " 7"
			if (&statement{known: keywords[block]}).takesBlock(key) {
				text += " { 192.0.2.77 }"
			}
			after, report := imported(t, strings.Replace(file, "KEY", text, 1), nil)
			if after == before && report == known && !silent[block+" "+key] {
				t.Errorf("%s in %q has no effect, and is not reported", key, block)
			}
		}
	}
}

func FuzzImport(f *testing.F) {
	f.Add(instance)
	f.Add(tracked)
	f.Add("$A= \\\n vrrp_instance V${N} { \\\n interface eth0 \\\n }\n~SEQ(N, 1, 3) $A\n~LST({A,B},{1,2},{3,4}) @x virtual_server ${A}.0.0.1 80 {\n}\n")
	f.Add("virtual_server group G {\n lb_kind TUN type gue port 6080\n real_server ::1 {\n SSL_GET {\n url {\n status_code 200-299 x\n}\n}\n}\n}\nvirtual_server_group G {\n 192.0.2.1-9 80\n}\n")
	maxBytes = 1 << 14
	f.Fuzz(func(t *testing.T, text string) {
		files := fstest.MapFS{"a": {Data: []byte(text)}}
		result, err := Import(files, []Source{{Path: "/a", Name: "a"}})
		if err != nil && !errors.Is(err, ErrNothing) && strings.Contains(err.Error(), "not legal") {
			t.Errorf("%v\n%s", err, result.Text)
		}
		_, _ = ImportIPVS("a", strings.NewReader(text))
	})
}

// With connection synchronisation, the backup needs the services whose connections it receives.
func TestConnectionSyncLoadsServicesOnBackup(t *testing.T) {
	service := "virtual_server 192.0.2.1 PORT {\nprotocol TCP\nlvs_method METHOD\nreal_server 192.0.2.11 PORT {\nTCP_CHECK {\n}\n}\n}\n"
	text, _ := imported(t, "global_defs {\nlvs_sync_daemon eth0 VI_1\n}\n"+instance+
		strings.NewReplacer("PORT", "80", "METHOD", "TUN").Replace(service)+
		strings.NewReplacer("PORT", "81", "METHOD", "DR\npersistence_timeout 60").Replace(service)+
		strings.NewReplacer("PORT", "82", "METHOD", "DR").Replace(service), nil)
	if n := strings.Count(text, "load = \"always\""); n != 2 {
		t.Errorf("%d services are loaded always, want 2:\n%s", n, text)
	}
}

// Instances without addresses may have the same ID on different interfaces. They look alike, but stay separate.
func TestSimilarInstancesOfOneNodeAreNotMerged(t *testing.T) {
	text := []byte("vrrp_instance A {\ninterface eth0\nvirtual_router_id 51\n}\nvrrp_instance B {\ninterface eth1\nvirtual_router_id 51\n}\n")
	files := fstest.MapFS{"a.conf": {Data: text}, "b.conf": {Data: text}}
	result, err := Import(files, []Source{
		{Node: "lvs1", Path: "/a.conf", Name: "a.conf"},
		{Node: "lvs2", Path: "/b.conf", Name: "b.conf"},
	})
	if err != nil {
		t.Fatal(err)
	}
	routers := meaning(t, result.Text).VRRP
	separate := len(routers) == 2 && routers[0].Interface == "eth0" && routers[1].Interface == "eth1"
	if !separate || len(routers[1].Priorities.ByNode) != 2 {
		t.Errorf("want a virtual router of both nodes on each interface:\n%s", result.Text)
	}
}

func TestEscapesInQuotes(t *testing.T) {
	for text, want := range map[string]string{
		`"a\tb"`: "a\tb", `"\101\1012"`: "AA2", `"\x41\x4g"`: "A\x04g", `"\777"`: "777", `"\xg"`: "xg", `"\ä\""`: `ä"`,
	} {
		if got := command([]string{text}); len(got) != 1 || got[0] != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
	}
}

func TestNestingIsLimited(t *testing.T) {
	nested := func(depth int) error {
		blocks := strings.Repeat("vrrp_script a {\n", depth) + strings.Repeat("}\n", depth)
		text := instance + blocks + "include /missing/*.conf\n"
		_, err := Import(fstest.MapFS{"a": {Data: []byte(text)}}, []Source{{Path: "/a", Name: "a"}})
		return err
	}
	if err := nested(32); err == nil || !strings.Contains(err.Error(), "the included files are missing") {
		t.Errorf("32 levels were not read to the end: %v", err)
	}
	err := nested(33)
	if err == nil || !strings.Contains(err.Error(), "a:40: blocks are nested more than 32 levels deep") {
		t.Errorf("33 levels: %v", err)
	}

	chain := map[string]string{}
	for i := range 40 {
		chain[fmt.Sprint("/etc/keepalived/", i)] = fmt.Sprint("include ", i+1)
	}
	_, report := imported(t, instance+"include 0\n", chain)
	if !strings.Contains(report, "includes are nested more than 32 levels deep: 31 was not read") {
		t.Errorf("a chain of includes:\n%s", report)
	}
}

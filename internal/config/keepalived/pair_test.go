package keepalived

import (
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"
)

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
	want := "a:2: enable_traps, enable_dbus: " + text + " (also b:2, :3)\n"
	if report != want {
		t.Errorf("got\n%s\nwant\n%s", report, want)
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
	wanted := []string{
		`script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/ask 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/ask 192.0.2.12 \"$@\";; esac", "sh"], every = "1s"`,
		`any = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/follow 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/follow 192.0.2.12 \"$@\";; esac", "sh"]`,
	}
	for _, want := range wanted {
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
	tests := []struct{ name, a, b, want, says string }{
		{
			name: "interfaces with different names",
			a:    instance,
			b:    strings.Replace(instance, "eth0", "ens3", 1),
			want: `interface = '{{ GetAllInterfaces | include "network" "192.0.2.0/24" | attr "name" }}'`,
		},
		{
			name: "interfaces with different names, and no network",
			a:    without,
			b:    strings.Replace(without, "eth0", "ens3", 1),
			want: `interface = '{{ GetAllInterfaces | include "name" "^(ens3|eth0)$" | attr "name" }}'`,
		},
		{
			name: "an interface only on the second node, and no network",
			a:    strings.Replace(without, "interface eth0", "unicast_peer {\n192.0.2.3\n}", 1),
			b:    without,
			want: `interface = "eth0"`,
			says: `interface = "eth0": exists only on lvs2`,
		},
		{
			name: "nopreempt of a master",
			a:    line(instance, "\tstate MASTER\n\tpriority 150\n\tnopreempt"),
			b:    instance,
			want: "priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			says: "a:4: nopreempt: keepalived ignores it with state MASTER",
		},
		{
			name: "nopreempt on both nodes, with weights",
			a:    line(weighted, "\tnopreempt"),
			b:    line(weighted, "\tnopreempt"),
			want: "preempt = false",
		},
		{
			name: "nopreempt on one node, with weights",
			a:    line(weighted, "\tnopreempt\n\tpriority 150"),
			b:    weighted,
			want: "priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			says: "a:1: VI_1: only lvs1 has nopreempt, but haldir has one setting for all nodes. It was left out, because weights move the addresses only with preemption. So the addresses return to lvs1",
		},
		{
			name: "nopreempt on the other node, with weights",
			a:    line(weighted, "\tnopreempt"),
			b:    line(weighted, "\tpriority 150"),
			want: "priority = { lvs1 = 100, lvs2 = 150 }\naddresses",
			says: "The node with the highest priority always takes over",
		},
		{
			name: "nopreempt on the preferred node",
			a:    line(instance, "\tnopreempt\n\tpriority 150"),
			b:    instance,
			want: "preempt = false",
		},
		{
			name: "nopreempt on the other node",
			a:    line(instance, "\tnopreempt"),
			b:    line(instance, "\tpriority 150"),
			want: "priority = { lvs1 = 100, lvs2 = 150 }\naddresses",
		},
		{
			name: "virtual_router_id",
			a:    instance,
			b:    strings.Replace(instance, "51", "52", 1),
			want: "router_id = 51",
			says: "b:3: router_id = 52: is different on lvs2: 51 now applies to all nodes. In keepalived the nodes ignore each other",
		},
		{
			name: "tracker on one node",
			a:    process,
			b:    instance,
			want: `track = [{ script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec pidof nginx \"$@\";; esac", "sh"]`,
		},
		{
			name: "program on one node",
			a:    line(instance, "\tnotify /bin/page"),
			b:    instance,
			want: `any = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/page \"$@\";; esac", "sh"]`,
		},
		{
			name: "database on each node",
			a:    database,
			b:    strings.Replace(database, "192.0.2.11", "192.0.2.12", 1),
			want: "[[service.real]]\naddress = \"local\"\n",
			says: `became "local", the node itself`,
		},
		{
			name: "one database",
			a:    database,
			b:    database,
			want: `track = [{ service = "mysql", below = "quorum" }]`,
		},
	}
	for _, test := range tests {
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
	tests := map[string]struct{ b, says string }{
		"different addresses": {strings.Replace(other, "192.0.2.1/", "192.0.2.2/", 1),
			ids + "addresses for VI_1, so neither takes over from the other"},
		"no address": {strings.Replace(other, "\tvirtual_ipaddress", "\tauthentication {\n\tvirtual_ipaddress", 1),
			ids + "addresses for VI_1"},
		"different names": {strings.Replace(other, "VI_1", "VI_2", 1), ids + "names for 192.0.2.1"},
	}
	for name, test := range tests {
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
	tests := []struct {
		first, second string
		says          []string
	}{
		{
			first:  "a",
			second: "b",
			says: []string{
				`b:11: scheduler = "rr", [[service.real]] "192.0.2.12": exists only on lvs2, and now applies to all nodes (also :12)`,
				"b:17: weight = 3: is different on lvs2: 2 now applies to all nodes",
			},
		},
		{
			first:  "b",
			second: "a",
			says: []string{
				`b:11: scheduler = "rr", [[service.real]] "192.0.2.12": is missing on lvs2, and now applies to all nodes (also :12)`,
			},
		},
	}
	for _, test := range tests {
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

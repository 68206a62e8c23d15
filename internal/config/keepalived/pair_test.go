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
	backup := withLines(instance, "\tpriority 90")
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
	withPeer := func(peer string) []byte {
		file := withLines(instance, "\tunicast_peer {\n\t\t"+peer+"\n\t}")
		return []byte(file)
	}
	files := fstest.MapFS{"a": {Data: withPeer("192.0.2.12")}, "b": {Data: withPeer("192.0.2.11")}}
	const missing = "peers must contain the address of each node"
	both, err := Import(files, filesOfPair)
	if err != nil {
		t.Fatal(err)
	}
	const peers = `peers = ["192.0.2.11", "192.0.2.12"]`
	wantAll(t, both.Text, peers+"\n")
	wantNone(t, reportOf(both), missing)
	one, err := Import(files, []Source{{Node: "lvs1", Path: "/a", Name: "a"}, {Node: "lvs2", Priority: 90}})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(reportOf(one), missing) {
		t.Errorf("of one:\n%s\n%s", one.Text, reportOf(one))
	}
	// keepalived has the virtual address too while it is master.
	here := func(ifname string) []netip.Prefix {
		if ifname != "eth0" {
			return nil
		}
		return []netip.Prefix{
			netip.MustParsePrefix("10.0.0.1/24"),
			netip.MustParsePrefix("192.0.2.11/24"),
			netip.MustParsePrefix("192.0.2.1/24"),
		}
	}
	itself, err := Import(files, []Source{
		{Node: "lvs1", Path: "/a", Name: "a", Here: here},
		{Node: "lvs2", Priority: 90},
	})
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, itself.Text, peers)
	wantAll(t, reportOf(itself), "192.0.2.11 was added, which this machine has on eth0")
}

// Notes with the same text are merged.
func TestSameNotes(t *testing.T) {
	_, report := importPair(t,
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
	fileFor := func(address string) string {
		file := trackedBy("/bin/ask " + address)
		return withLines(file, "\tnotify \"/bin/follow "+address+"\"")
	}
	text, _ := importPair(t, fileFor("192.0.2.11"), fileFor("192.0.2.12"))
	wanted := []string{
		`script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/ask 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/ask 192.0.2.12 \"$@\";; esac", "sh"], every = "1s"`,
		`any = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec /bin/follow 192.0.2.11 \"$@\";; lvs2|lvs2.*) exec /bin/follow 192.0.2.12 \"$@\";; esac", "sh"]`,
	}
	wantAll(t, text, wanted...)
}

// importPair imports the files of two nodes.
func importPair(t *testing.T, a, b string) (string, string) {
	t.Helper()
	files := fstest.MapFS{
		"a":        {Data: []byte(a)},
		"b":        {Data: []byte(b)},
		"opt/stop": {Data: []byte("#!/bin/sh\nkillall keepalived\n")},
	}
	result, err := Import(files, filesOfPair)
	if err != nil {
		t.Fatal(err)
	}
	return result.Text, reportOf(result)
}

func TestPairs(t *testing.T) {
	noNetwork := strings.Replace(instance, "/24", "", 1)
	weighted := withLines(instance, "\ttrack_interface {\n\t\teth1 weight -60\n\t}")
	server := realServer("192.0.2.11 3306", "notify_down /opt/stop\nTCP_CHECK {\nconnect_timeout 3\n}\n")
	database := instance + directService("192.0.2.1 3306", server)
	process := trackedBy("pidof nginx")
	tests := []struct{ name, a, b, want, says string }{
		{
			name: "interfaces with different names",
			a:    instance,
			b:    strings.Replace(instance, "eth0", "ens3", 1),
			want: `interface = '{{ GetAllInterfaces | include "network" "192.0.2.0/24" | attr "name" }}'`,
		},
		{
			name: "interfaces with different names, and no network",
			a:    noNetwork,
			b:    strings.Replace(noNetwork, "eth0", "ens3", 1),
			want: `interface = '{{ GetAllInterfaces | include "name" "^(ens3|eth0)$" | attr "name" }}'`,
		},
		{
			name: "an interface only on the second node, and no network",
			a:    strings.Replace(noNetwork, "interface eth0", "unicast_peer {\n192.0.2.3\n}", 1),
			b:    noNetwork,
			want: `interface = "eth0"`,
			says: `interface = "eth0": exists only on lvs2`,
		},
		{
			name: "nopreempt of a master",
			a:    withLines(instance, "\tstate MASTER\n\tpriority 150\n\tnopreempt"),
			b:    instance,
			want: "priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			says: "a:4: nopreempt: keepalived ignores it with state MASTER",
		},
		{
			name: "nopreempt on both nodes, with weights",
			a:    withLines(weighted, "\tnopreempt"),
			b:    withLines(weighted, "\tnopreempt"),
			want: "preempt = false",
		},
		{
			name: "nopreempt on one node, with weights",
			a:    withLines(weighted, "\tnopreempt\n\tpriority 150"),
			b:    weighted,
			want: "priority = { lvs1 = 150, lvs2 = 100 }\naddresses",
			says: "a:1: VI_1: only lvs1 has nopreempt, but haldir has one setting for all nodes. " +
				"It was left out, because weights move the addresses only with preemption. " +
				"So the addresses return to lvs1",
		},
		{
			name: "nopreempt on the other node, with weights",
			a:    withLines(weighted, "\tnopreempt"),
			b:    withLines(weighted, "\tpriority 150"),
			want: "priority = { lvs1 = 100, lvs2 = 150 }\naddresses",
			says: "The node with the highest priority always takes over",
		},
		{
			name: "nopreempt on the preferred node",
			a:    withLines(instance, "\tnopreempt\n\tpriority 150"),
			b:    instance,
			want: "preempt = false",
		},
		{
			name: "nopreempt on the other node",
			a:    withLines(instance, "\tnopreempt"),
			b:    withLines(instance, "\tpriority 150"),
			want: "priority = { lvs1 = 100, lvs2 = 150 }\naddresses",
		},
		{
			name: "virtual_router_id",
			a:    instance,
			b:    strings.Replace(instance, "51", "52", 1),
			want: "router_id = 51",
			says: "b:3: router_id = 52: is different on lvs2: 51 now applies to all nodes. " +
				"In keepalived the nodes ignore each other",
		},
		{
			name: "tracker on one node",
			a:    process,
			b:    instance,
			want: `track = [{ name = "ask", script = ["/bin/sh", "-c", "case $(uname -n) in lvs1|lvs1.*) exec pidof nginx \"$@\";; esac", "sh"]`,
		},
		{
			name: "program on one node",
			a:    withLines(instance, "\tnotify /bin/page"),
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
			text, report := importPair(t, test.a, test.b)
			wantAll(t, text, test.want)
			wantAll(t, report, test.says)
			if test.says == "" {
				wantNone(t, report, "lvs") // no note names a node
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
		"different addresses": {
			b:    strings.Replace(other, "192.0.2.1/", "192.0.2.2/", 1),
			says: ids + "addresses for VI_1, so neither takes over from the other",
		},
		"no address": {
			b:    strings.Replace(other, "\tvirtual_ipaddress", "\tauthentication {\n\tvirtual_ipaddress", 1),
			says: ids + "addresses for VI_1",
		},
		"different names": {
			b:    strings.Replace(other, "VI_1", "VI_2", 1),
			says: ids + "names for 192.0.2.1",
		},
	}
	for name, test := range tests {
		_, report := importPair(t, instance, test.b)
		if !strings.Contains(report, test.says) || strings.Contains(report, "is known for only one node") {
			t.Errorf("%s: the report does not have %q:\n%s", name, test.says, report)
		}
	}
}

// The kind of a note decides under which heading the user reads it.
func TestLostNopreemptIsADecision(t *testing.T) {
	weighted := withLines(instance, "\ttrack_interface {\n\t\teth1 weight -60\n\t}")
	nopreempt := withLines(weighted, "\tnopreempt")
	files := fstest.MapFS{"a": {Data: []byte(nopreempt)}, "b": {Data: []byte(weighted)}}
	result, err := Import(files, filesOfPair)
	if err != nil {
		t.Fatal(err)
	}
	if len(result.Notes) != 1 || result.Notes[0].Kind != Do {
		t.Errorf("%+v, want one decision", result)
	}
}

func TestServicesThatDiffer(t *testing.T) {
	server := realServer("192.0.2.11 80", "weight 2\nTCP_CHECK {\n}\n")
	service := directService("192.0.2.1 80", server)
	other := strings.Replace(service, "weight 2", "weight 3", 1)
	const added = "lvs_sched rr\nreal_server 192.0.2.12 80 {\nTCP_CHECK {\n}\n}\n"
	other = strings.Replace(other, "real_server", added+"real_server", 1)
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
			if report := reportOf(result); !strings.Contains(report, says) {
				t.Errorf("the report lacks %q:\n%s", says, report)
			}
		}
	}
}

// Instances without addresses may have the same ID on different interfaces. They look alike, but stay separate.
func TestSimilarInstancesOfOneNodeAreNotMerged(t *testing.T) {
	text := []byte("vrrp_instance A {\ninterface eth0\nvirtual_router_id 51\n}\n" +
		"vrrp_instance B {\ninterface eth1\nvirtual_router_id 51\n}\n")
	files := fstest.MapFS{"a.conf": {Data: text}, "b.conf": {Data: text}}
	result, err := Import(files, []Source{
		{Node: "lvs1", Path: "/a.conf", Name: "a.conf"},
		{Node: "lvs2", Path: "/b.conf", Name: "b.conf"},
	})
	if err != nil {
		t.Fatal(err)
	}
	routers := loadConfig(t, result.Text).VRRP
	if len(routers) != 2 {
		t.Fatalf("want two virtual routers:\n%s", result.Text)
	}
	if routers[0].Interface != "eth0" || routers[1].Interface != "eth1" {
		t.Errorf("want a virtual router on each interface:\n%s", result.Text)
	}
	if len(routers[1].Priorities.ByNode) != 2 {
		t.Errorf("want both nodes in the second virtual router:\n%s", result.Text)
	}
}

func TestPositiveWeightOfOnlyOneNodeIsReported(t *testing.T) {
	raising := trackedBy("/bin/ask\"\nweight \"20")
	lowering := trackedBy("/bin/ask\"\nweight \"-20")
	_, report := importPair(t, raising, instance)
	wantAll(t, report, "script ask: did not count on lvs2", "lower the priority of lvs2 by 20")
	_, report = importPair(t, instance, raising)
	wantAll(t, report, "lower the priority of lvs1 by 20")
	_, report = importPair(t, raising, raising)
	wantNone(t, report, "lower the priority")
	_, report = importPair(t, lowering, instance)
	wantNone(t, report, "lower the priority")
}

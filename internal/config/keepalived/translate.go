package keepalived

import (
	"cmp"
	"io/fs"
	"net/netip"
	"strconv"

	"github.com/haldir-lb/haldir/internal/forwarding"
)

// translator translates the statements of one node to tables of haldir.
type translator struct {
	Source
	files  fs.FS
	notes  *notes
	root   *statement   // the whole file as one block; nil for a table of ipvsadm
	others []*statement // roots of the other nodes
	onNode bool         // this machine is one of the nodes

	global        *statement // all global_defs as one block
	delays        *statement // all interface_up_down_delays as one block
	routers       []*router
	groups        []*group
	services      []*service
	sync          *block                // the table [connection_sync], or nil
	timeouts      *block                // the table [ipvs.timeouts], or nil
	groupOf       map[string]*statement // maps the name of an instance to its vrrp_sync_group
	signingKey    []string              // the number and the value of the first active_key
	numberedRules int                   // the number of rules that were given a priority
	listeners     map[string]Place      // maps the key of each service to its first virtual_server
	lastMark      int                   // the last firewall mark that was given to a service
	othersBinding map[netip.Addr]int    // how many of the others have each bindto address; nil until it's needed
}

// translate translates the whole tree. The order matters: instances need their groups, and services need the addresses
// of the instances.
func (t *translator) translate() {
	t.global = t.root.joined("global_defs")
	t.delays = t.root.joined("interface_up_down_delays")
	t.groupOf = map[string]*statement{}
	groups := t.root.all("vrrp_sync_group")
	for _, g := range groups {
		for _, name := range membersOf(g) {
			t.groupOf[name] = g
		}
	}
	instances := t.root.all("vrrp_instance")
	for _, s := range instances {
		t.instance(s)
	}
	for _, g := range groups {
		t.group(g)
	}
	t.reportMasterOnly()
	t.keepBackupHooks()
	for _, s := range t.root.all("virtual_server") {
		if t.isLeftover(s) {
			t.leftover(s)
		} else {
			t.virtualServer(s)
		}
	}
	t.nameServices()
	t.assignAddresses()
	t.addServiceTrackers()
	t.globals(instances)
	t.markCheckedFiles()
}

// markCheckedFiles marks each track_file that a FILE_CHECK reads as used. The note on the FILE_CHECK covers it.
func (t *translator) markCheckedFiles() {
	checked := map[string]bool{}
	for _, check := range t.root.within("FILE_CHECK") {
		for _, line := range check.named("track_file") {
			checked[line.arg(0)] = true
		}
	}
	for _, d := range t.root.named(definitions["file"]...) {
		if checked[d.arg(0)] && !d.used {
			d.used = true
			d.markAllUsed()
		}
	}
}

// globals translates the global settings.
func (t *translator) globals(instances []*statement) {
	if s := t.global.get("lvs_timeouts"); s != nil {
		t.timeouts = newBlock(s.Place, "[ipvs.timeouts]")
		keys := map[string]string{"tcp": "tcp", "tcpfin": "tcp_fin", "udp": "udp"}
		for i := 0; i+1 < len(s.args); i += 2 {
			if key := keys[s.args[i]]; key != "" {
				timeout := t.secondsAt(s, i+1, 0)
				t.timeouts.duration(s.Place, key, timeout)
			}
		}
	}
	standardGroups := map[string]string{"vrrp_mcast_group4": "224.0.0.18", "vrrp_mcast_group6": "ff02::12"}
	for key, standard := range standardGroups {
		for _, s := range t.global.all(key) {
			group, ok := parsePrefix(s.arg(0))
			isStandard := ok && group.Addr().String() == standard
			if !isStandard {
				t.notes.todo(s.Place, s.name, noGroup)
			}
		}
	}
	t.connectionSync(instances)
	t.mail()
}

// connectionSync translates the daemon that synchronizes connections with the other node.
func (t *translator) connectionSync(instances []*statement) {
	s := t.global.get("lvs_sync_daemon")
	instance := ""
	for _, i := range instances {
		d := i.get("lvs_sync_daemon_interface")
		if s == nil && d != nil {
			s = d
			instance = i.arg(0)
		}
	}
	if s == nil {
		return
	}

	options := map[string]string{}
	if s.name == "lvs_sync_daemon" {
		rest := queue(s.args)
		rest.next() // skip the interface

		if len(rest)%2 == 1 { // the name of the instance, without inst
			instance = rest.next()
		}
		for i := 0; i < len(rest); i += 2 {
			options[rest[i]] = rest[i+1]
		}
	}
	instance = cmp.Or(options["inst"], instance)

	id, _ := strconv.Atoi(options["id"])
	for _, r := range t.routers {
		matches := instance == "" || r.instance == instance
		if id == 0 && matches {
			id = r.id
		}
	}
	id = max(id, 1)
	if instance == "" && options["id"] == "" {
		t.notes.todo(s.Place, s.name,
			"keepalived uses sync ID 0 here, which haldir does not support: "+
				"to keep connections, set id %d in keepalived before you switch", id)
	}

	t.sync = newBlock(s.Place, "[connection_sync]")
	t.sync.copy("interface", s)
	t.sync.number(s.Place, "id", id)
	if group := options["group"]; group != "" {
		t.sync.text(s.Place, "group", group)
	}
	if options["maxlen"] != "" {
		t.notes.differs(s.Place, "maxlen", "the kernel derives the size of sync messages from the interface's MTU")
	}
	for _, key := range []string{"port", "ttl"} {
		if options[key] != "" {
			t.sync.set(s.Place, key, options[key])
		}
	}

	// The backup needs the services of the connections that it receives.
	for _, svc := range t.services {
		neededOnBackup := svc.forward == forwarding.TUN || svc.item("persistence") != nil
		if neededOnBackup && svc.item("load") == nil {
			svc.loadAlways(s.Place)
		}
	}
}

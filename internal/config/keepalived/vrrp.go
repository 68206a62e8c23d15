package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// router is a vrrp_instance as a [[vrrp]] table.
type router struct {
	*block
	instance  string // the name of the vrrp_instance; empty if there is none
	ifname    string
	vmacName  string   // the interface that use_vmac creates, or else ifname
	ifnames   []string // the interface names, if they differ between the nodes
	id        int
	version   int
	priority  int
	isIPv6    bool
	addresses []netip.Prefix
	track     []*tracker

	advertises     bool // its adverts list addresses
	strict         bool // keepalived is in strict mode
	startsAsMaster bool // it has state MASTER, and keepalived obeys that

	// These are set by merge.
	node    string    // the name of its node
	perNode []*router // the same virtual router on each node, starting with this one
}

// instance translates a vrrp_instance, unless keepalived ignores it.
func (t *translator) instance(s *statement) {
	iface := s.get("interface")
	id := s.get("virtual_router_id")
	n, err := strconv.ParseUint(id.arg(0), 10, 8)
	switch {
	case err != nil || n == 0:
		t.notes.todo(s.Place, s.text(), "has no virtual_router_id from 1 to 255, so keepalived ignores it")
	case iface == nil && s.get("unicast_peer") == nil:
		t.notes.todo(s.Place, s.text(), "has no interface, so keepalived ignores it")
	default:
		r := t.router(s, iface, int(n))
		t.routers = append(t.routers, r)
		return
	}
	s.markAllUsed()
}

// router translates a valid vrrp_instance. The parameter iface is its interface line, or nil if it has none.
func (t *translator) router(s, iface *statement, id int) *router {
	name := cmp.Or(validName(s.arg(0)), "router")
	if name != s.arg(0) {
		t.notes.differs(s.Place, s.arg(0),
			"became %s, because a name can contain only ASCII letters, digits, '.', '_' and '-'", name)
	}
	r := &router{
		block:    newBlock(s.Place, "[[vrrp]]"),
		instance: s.arg(0),
		ifname:   iface.arg(0),
		id:       id,
	}
	r.text(s.Place, "name", name)
	r.copy("interface", iface)
	r.number(s.get("virtual_router_id").Place, "router_id", id)
	r.vmacName = r.ifname
	if name := s.get("use_vmac").arg(0); name != "" && !isMAC(name) {
		r.vmacName = name
	}

	addresses, excluded := t.addresses(s, r)
	r.advertises = len(addresses) > 0
	source := s.get("unicast_src_ip").arg(0)
	r.isIPv6 = strings.Contains(source, ":")
	if r.advertises {
		r.isIPv6 = r.addresses[0].Addr().Is6()
	}
	if r.isIPv6 {
		s.all("native_ipv6") // makes no difference
	}
	r.strict = t.strict(s)
	if n := r.network(); iface == nil && n.IsValid() {
		r.set(s.Place, "interface", inNetwork(n))
	}

	t.version(s, r)
	if signed := s.get("auth_hmac"); signed != nil { // keepalived then ignores the password
		t.hmac(signed, r)
	} else {
		t.authentication(s, r)
	}
	t.election(s, r)
	t.peers(s, r)
	t.vmac(s, r)
	if n := s.get("dont_track_primary"); n != nil {
		r.set(n.Place, "without_carrier", "true")
	}

	if len(addresses) == 0 && !r.isIPv6 {
		r.set(s.Place, "addresses", "[]")
	}
	r.add(s.Place, "addresses", addresses...)
	r.add(s.Place, "also", excluded...)
	t.routes(s, r)
	r.track = t.trackers(s, r.ifname)
	t.garp(s, r)
	t.notify(s, r.block, "[vrrp.notify]")
	markUsed(s.named("accept", "preempt")) // haldir does both by default
	return r
}

// strict reports whether an instance is in strict mode, and adds a note if it is.
func (t *translator) strict(instance *statement) bool {
	global := t.global.get("vrrp_strict")
	own := instance.get("strict_mode")
	on := global != nil // keepalived ignores its arguments, such as "off"
	if own != nil {
		on = own.isOn()
	}
	if on {
		s := cmp.Or(own, global)
		t.notes.differs(s.Place, s.name, "haldir has no strict mode, and does not block packets to the addresses. "+
			"A password and preempt_delay are left out, because keepalived ignores them in this mode")
	}
	return on
}

// version translates the VRRP version and the options of the checksum.
func (t *translator) version(s *statement, r *router) {
	r.version = 2
	at := s.Place
	global := t.global.get("vrrp_version")
	own := s.get("version")
	for _, v := range []*statement{global, own} {
		if v != nil {
			r.version = t.number(v, between(2, 3), 2)
			at = v.Place
		}
	}
	if r.isIPv6 {
		r.version = 3
	}
	if r.version == 2 {
		r.number(at, "version", 2)
	}
	hasChecksumOptions := r.version == 3 && !r.isIPv6
	if c := s.get("v3_checksum_as_v2"); c.isOn() && hasChecksumOptions {
		r.text(c.Place, "checksum", "rfc9568")
	}
	old := s.get("old_unicast_checksum")
	usesOldChecksum := old != nil && old.arg(0) != "never"
	if usesOldChecksum && hasChecksumOptions {
		t.notes.todo(old.Place, old.name, "with it, keepalived drops the adverts of haldir: "+
			"remove it from keepalived on all nodes before you switch")
	}
}

func (t *translator) authentication(s *statement, r *router) {
	a := s.get("authentication")
	if a == nil {
		return
	}
	kind := a.get("auth_type")
	pass := a.get("auth_pass").arg(0)
	switch {
	case r.version == 3 || r.strict:
		return // keepalived sends no password either
	case kind.arg(0) == "AH":
		t.notes.todo(kind.Place, "AH",
			"haldir does not understand it, and drops such adverts: "+
				"remove it from keepalived on all nodes before you switch")
	case kind.arg(0) != "PASS" || pass == "":
		t.notes.todo(a.Place, a.name,
			"keepalived sends no password, because this needs auth_type PASS and auth_pass, each on its own line")
	default:
		const passwordBytes = 8
		sent := pass[:min(len(pass), passwordBytes)]
		if !utf8.ValidString(sent) {
			t.notes.todo(a.Place, "auth_pass", "its first 8 bytes are not UTF-8, so haldir cannot send the same: "+
				"change it in keepalived on all nodes before you switch, and import again")
		}
		it := r.text(a.Place, "authentication", strings.ToValidUTF8(sent, ""))
		if sent != pass {
			it.comment = "keepalived sends the first 8 characters"
		}
	}
}

// hmac translates the signatures of adverts. Strict mode enforces them.
func (t *translator) hmac(s *statement, r *router) {
	active := s.get("active_key").arg(0)
	isActive := func(key *statement) bool { return active != "" && key.arg(0) == active }
	key := firstOf(s.all("key"), isActive)
	if key == nil {
		t.notes.differs(s.Place, s.name,
			"left out: keepalived signs nothing, because active_key names none of its keys")
		return
	}

	mode := "enforce"
	m := s.get("mode")
	lenient := m.arg(0) == "permissive" || m.arg(0) == "receive-only"
	if lenient && !r.strict {
		mode = strings.TrimSuffix(m.arg(0), "-only")
		t.notes.differs(m.Place, m.text(), `haldir drops adverts with a wrong signature only with hmac = "enforce"`)
	}
	r.text(s.Place, "hmac", mode)
	t.notes.todo(s.Place, s.name,
		"write its keys to /etc/haldir/pair.key, that of active_key first, "+
			"each in a line such as `vrrp 1 HEX` (docs/reference/keepalived.md)")

	if t.signingKey == nil {
		t.signingKey = key.args
	}
	if !slices.Equal(t.signingKey, key.args) {
		t.notes.todo(key.Place, "key "+active,
			"an earlier instance signs with a different key, but haldir signs with one key for all: "+
				"give all instances the same key before you switch, or both nodes become master")
	}
	for _, option := range s.all("anti_replay", "time_window") {
		if option.text() != "anti_replay time" {
			t.notes.todo(option.Place, option.text(),
				"remove it from keepalived before you switch: "+
					"with it, a clock that was once ahead makes both nodes master. haldir always drops replayed adverts")
		}
	}
}

// ownerPriority is the priority of the router that owns the addresses (RFC 9568).
const ownerPriority = 255

// election translates the priority, the interval and preemption.
func (t *translator) election(s *statement, r *router) {
	state := s.get("state")
	master := state.arg(0) == "MASTER"
	isKnown := master || state.arg(0) == "BACKUP"
	if state != nil && !isKnown {
		t.notes.todo(state.Place, state.text(), "unknown to keepalived, which uses BACKUP")
	}

	priority := s.get("priority")
	r.priority = t.number(priority, between(1, ownerPriority), 100)
	if priority == nil && master {
		r.priority = ownerPriority
		t.notes.todo(s.Place, s.text(), "has state MASTER and no priority, so its priority is 255")
	}
	origin := cmp.Or(priority, s)
	r.number(origin.Place, "priority", r.priority)
	if r.strict { // only the owner of the addresses starts as master
		master = r.priority == ownerPriority
	}
	r.startsAsMaster = master

	advert, interval := t.findDuration("advert_int", time.Second, s)
	if r.version == 2 {
		interval = max(interval.Round(time.Second), time.Second)
	} else {
		interval = interval.Truncate(10 * time.Millisecond)
	}
	if interval != time.Second {
		r.duration(advert.Place, "interval", interval)
	}

	noPreempt := s.get("nopreempt")
	delay := s.get("preempt_delay")
	for _, key := range []*statement{noPreempt, delay} {
		if key != nil && master {
			t.notes.todo(key.Place, key.name, "keepalived ignores it with state MASTER, so it was left out")
		}
	}
	switch {
	case master: // keepalived ignores both keywords
	case noPreempt != nil:
		r.set(noPreempt.Place, "preempt", "false")
	case delay != nil && !r.strict:
		d := t.seconds(delay, 0)
		d = t.clamp(delay, d, 0, time.Hour, time.Millisecond)
		if d > 0 {
			r.duration(delay.Place, "preempt_delay", d)
		}
	}
}

// peers translates the addresses for unicast adverts. In haldir, the list also contains the node's own address.
func (t *translator) peers(s *statement, r *router) {
	own := s.get("unicast_src_ip")
	peers := s.entries("unicast_peer")
	if len(peers) == 0 {
		if own != nil {
			t.notes.differs(own.Place, own.name, "adverts are sent from the first address of the interface")
		}
		return
	}
	s.all("unicast_fault_no_peer") // makes no difference
	add := func(at Place, text string) {
		if a, err := netip.ParseAddr(bareAddress(text)); err == nil {
			r.add(at, "peers", quote(a.String()))
		} else {
			t.notes.todo(at, text, "not an address, so keepalived ignores it")
		}
	}
	if own != nil {
		add(own.Place, own.arg(0))
	}
	ttls := make([]int, len(peers)) // zero for a peer without min_ttl
	for n, p := range peers {
		add(p.Place, p.name)
		for i := 0; i < len(p.args); i += 2 {
			switch p.args[i] {
			case "min_ttl":
				ttls[n] = t.numberAt(p, i+1, between(0, 255), 0)
			case "max_ttl":
				t.notes.differs(p.Place, "max_ttl", "haldir limits the distance of a peer only with min_ttl")
			default:
				t.notes.todo(p.Place, p.args[i], "keepalived ignores it, because it reads only one address per line")
			}
		}
	}
	lowest := slices.Min(ttls) // anything higher would drop a peer's adverts, and leave two masters
	if lowest > 0 {
		r.number(peers[0].Place, "min_ttl", lowest)
	}
	for n, p := range peers {
		if ttls[n] != lowest {
			t.notes.differs(p.Place, p.text(), "haldir has one min_ttl for all peers, so the lowest applies: %d", lowest)
		}
	}
	if it := r.item("peers"); it != nil && own == nil {
		// For checkPeers, this comment also means that the node's own address may be missing.
		it.comment = "the addresses of all nodes, including this one"
	}
}

func (t *translator) vmac(s *statement, r *router) {
	v := s.get("use_vmac")
	switch {
	case v == nil: // nothing to translate
	case r.item("peers") != nil:
		t.notes.differs(v.Place, v.name,
			"the addresses use the MAC address of the interface, because vmac cannot be combined with peers")
	default:
		r.set(v.Place, "vmac", "true")
		t.notes.todo(v.Place, v.name,
			"haldir chooses the name of the virtual interface: change firewall rules that use the old name. "+
				"haldir status --all shows the new one")
		if mac, found := slicesx.Find(v.args, isMAC); found {
			t.notes.todo(v.Place, mac,
				"haldir uses the MAC address of the standard instead (docs/vrrp.md): "+
					"remove this one from keepalived on all nodes before you switch")
		}
	}
}

// isMAC reports whether an argument of use_vmac is a MAC address. The name of an interface has no colon.
func isMAC(argument string) bool { return strings.Contains(argument, ":") }

// garp translates the schedule of announcements.
func (t *translator) garp(s *statement, r *router) {
	ownOrGlobal := func(key string) *statement {
		return cmp.Or(s.get(key), t.global.get("vrrp_"+key))
	}
	repeat := ownOrGlobal("garp_master_repeat")
	delay := ownOrGlobal("garp_master_delay")
	refresh := ownOrGlobal("garp_master_refresh")
	interval := t.global.get("vrrp_garp_interval")

	const (
		defaultBurst   = 5
		defaultSpacing = 300 * time.Millisecond
		defaultAgain   = 5 * time.Second
	)
	g := newBlock(s.Place, "[vrrp.garp]")
	burst := defaultBurst
	spacing := defaultSpacing
	again := defaultAgain // the delay of the second burst; zero means no second burst
	if minGARP := t.global.get("vrrp_min_garp"); minGARP.isOn() {
		g.Place = minGARP.Place
		burst = 1
		again = 0
	}
	if repeat != nil {
		burst = t.number(repeat, between(1, 100), 1)
	}
	if d := t.seconds(interval, 0); d > 0 {
		spacing = t.clamp(interval, d, time.Millisecond, 10*time.Second, time.Millisecond)
	}
	if delay != nil {
		again = t.seconds(delay, defaultAgain)
		if again > 0 {
			again = t.clamp(delay, again, 100*time.Millisecond, time.Hour, time.Millisecond)
		}
	}
	burstLength := time.Duration(burst-1) * spacing
	if again > 0 && burstLength >= again { // the first burst must end before the second
		perFrame := again / time.Duration(burst)
		spacing = perFrame.Truncate(time.Millisecond)
	}

	if burst != defaultBurst {
		g.number(g.Place, "burst", burst)
	}
	if spacing != defaultSpacing {
		g.duration(g.Place, "spacing", spacing)
	}
	if again != defaultAgain {
		g.duration(g.Place, "again", again)
	}
	if d := t.seconds(refresh, 0); d > 0 {
		d = t.clamp(refresh, d, time.Second, 24*time.Hour, time.Second)
		g.duration(refresh.Place, "refresh", d)
	}
	if len(g.items) > 0 {
		r.tables = append(r.tables, g)
	}
}

// group is a vrrp_sync_group as a [[sync_group]] table.
type group struct {
	*block
	track []*tracker
}

// group translates a vrrp_sync_group.
func (t *translator) group(s *statement) {
	g := newBlock(s.Place, "[[sync_group]]")
	g.text(s.Place, "name", validName(s.arg(0)))
	for _, name := range membersOf(s) {
		r := firstOf(t.routers, func(r *router) bool { return r.instance == name })
		if r != nil {
			g.add(s.Place, "members", r.value("name"))
		} else {
			t.notes.todo(s.Place, name,
				"keepalived ignores this member of a vrrp_sync_group, because there is no such vrrp_instance")
		}
	}
	members := g.item("members")
	trackers := t.trackers(s, "")
	if members == nil {
		return
	}
	if len(members.values) > 1 {
		t.notify(s, g, "[sync_group.notify]")
		t.groups = append(t.groups, &group{block: g, track: trackers})
		return
	}

	// haldir has no groups with one member.
	r := firstOf(t.routers, func(r *router) bool {
		return r.value("name") == members.values[0]
	})
	tracked := func(k *tracker) bool { return findTracker(r.track, k.id) != nil }
	trackers = slices.DeleteFunc(trackers, tracked)
	r.track = append(r.track, trackers...)
	t.notify(s, g, "[vrrp.notify]")
	for _, table := range g.tables {
		r.addHooks(table, t.notes)
	}
}

// addHooks adds the notifications of a group to those of its only member.
func (r *router) addHooks(table *block, ns *notes) {
	hooks := r.table(table.Place, table.head)
	shareUser(hooks, table)
	for _, it := range table.items {
		existing := hooks.item(it.key)
		switch {
		case existing == nil:
			hooks.items = append(hooks.items, it)
		case existing.value() != it.value():
			ns.todo(it.Place, it.assignment(),
				"was left out, because the only member of the group has its own program, "+
					"and haldir runs one for each state")
		}
	}
}

// membersOf returns the names of the instances in a group.
func membersOf(s *statement) (all []string) {
	for _, line := range s.get("group").items() {
		all = append(all, line.words()...)
	}
	return all
}

// isOnlyRealServer reports whether the node is the only real server of a virtual server. It concludes this if each
// other node lists a single, different real server there.
func (t *translator) isOnlyRealServer(s *statement) bool {
	onlyReal := func(s *statement) string {
		if reals := s.named("real_server"); len(reals) == 1 {
			return reals[0].arg(0)
		}
		return ""
	}
	own := onlyReal(s)
	if own == "" || len(t.others) == 0 {
		return false
	}
	hasAnother := func(other *statement) bool {
		if !slices.Equal(other.args, s.args) {
			return false
		}
		theirs := onlyReal(other)
		return theirs != "" && theirs != own
	}
	for _, root := range t.others {
		if !slices.ContainsFunc(root.named("virtual_server"), hasAnother) {
			return false
		}
	}
	return true
}

// addServiceTrackers adds a tracker for each service whose failure makes keepalived stop itself.
func (t *translator) addServiceTrackers() {
	for _, svc := range t.services {
		if svc.stopHook == nil || svc.leftOut != "" {
			continue
		}
		isServiceAddress := func(p netip.Prefix) bool {
			return slices.Contains(svc.addresses, p.Addr())
		}
		r := t.routerWith(isServiceAddress)
		name := svc.value("name")
		r.track = append(r.track, &tracker{
			Place:   svc.stopHook.Place,
			id:      "service " + name,
			subject: "service = " + name,
			options: []string{`below = "quorum"`},
		})
	}
}

// routerWith returns the first router that has a matching address, or else the first router.
func (t *translator) routerWith(matches func(netip.Prefix) bool) *router {
	found := firstOf(t.routers, func(r *router) bool {
		return slices.ContainsFunc(r.addresses, matches)
	})
	return cmp.Or(found, t.routers[0])
}

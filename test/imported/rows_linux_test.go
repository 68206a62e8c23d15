package imported

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// The hosts of the generated file. An event stops or starts one of the first three.
const (
	serverA, serverB, serverC = "10.1.0.11", "10.1.0.12", "10.1.0.13"
	steadyServer              = "10.1.0.14"
	sorryServer               = "10.1.0.19"
	innerAddress              = "10.1.0.2" // of the director
	sharedVIP                 = "192.0.2.100"
	checkPort                 = "9"
)

// firstRow is the number of the first row. A row uses its number as its port or mark, or in an address of its own.
const firstRow = 10000

// ownAddress returns the address that belongs only to one row.
func ownAddress(number int) string { return fmt.Sprintf("198.18.%d.%d", number>>8, number&0xff) }

// row is one virtual_server. In all its texts, # stands for its number, ~ for its own address, and ; ends a line.
type row struct {
	name    string
	head    string // the arguments of virtual_server
	group   string // the lines of its virtual_server_group
	lines   []string
	servers []realServer
	unheld  bool         // no instance has its own address
	six     bool         // its servers have IPv6 addresses
	reload  func(r *row) // changes it for the second file; may be nil

	// talks is true if a client keeps connections to it. They may differ only by the listed difference fate.
	talks bool
	fate  string
}

// realServer is a real_server.
type realServer struct {
	head   string
	lines  []string
	checks []string // the lines of each TCP_CHECK
}

// quickCheck is a check whose first failure counts.
const quickCheck = "connect_port " + checkPort + ";retry 0"

// checked returns a real server with one check, and further lines.
func checked(address string, lines ...string) realServer {
	return realServer{head: address + " #", lines: lines, checks: []string{quickCheck}}
}

// plain returns a row for TCP with further lines.
func plain(name, lines string, servers ...realServer) row {
	all := strings.Split("protocol TCP;delay_loop "+strconv.Itoa(checkSeconds)+";"+lines, ";")
	return row{name: name, head: sharedVIP + " #", lines: all, servers: servers}
}

// remove deletes the lines with some keywords.
func (r *row) remove(keywords ...string) {
	r.lines = slices.DeleteFunc(r.lines, func(line string) bool {
		keyword, _, _ := strings.Cut(line, " ")
		return slices.Contains(keywords, keyword)
	})
}

// text returns the row as a part of keepalived.conf.
func (r row) text(number int) string {
	var lines []string
	if r.group != "" {
		lines = append(lines, "virtual_server_group G# {", r.group, "}")
	}
	lines = append(lines, "virtual_server "+r.head+" {")
	lines = append(lines, r.lines...)
	for _, s := range r.servers {
		lines = append(lines, "real_server "+s.head+" {")
		lines = append(lines, s.lines...)
		for _, check := range s.checks {
			lines = append(lines, "TCP_CHECK {", check, "}")
		}
		lines = append(lines, "}")
	}
	text := strings.Join(lines, ";") + ";};"
	if r.six {
		text = strings.ReplaceAll(text, "10.1.0.", "2001:db8:1::")
	}
	return strings.NewReplacer("#", strconv.Itoa(number), "~", ownAddress(number), ";", "\n").Replace(text)
}

// generator makes rows from a seed.
type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// generateRows returns all rows of the test.
func generateRows() []row {
	g := generator{rand.New(rand.NewPCG(*seed, 0))}
	rows := slices.Concat(talkingRows(), specialRows(), g.valueRows())
	const pools = 40
	for range pools {
		r := g.ordinary("pool")
		g.addPool(&r)
		rows = append(rows, r)
	}
	return rows
}

// ordinary returns a row without mistakes, with a random listener, method and scheduler, and two or three servers.
func (g generator) ordinary(name string) row {
	method := g.pick("NAT", "DR", "TUN")
	r := plain(name, "lvs_method "+method+";lvs_sched "+g.pick("wrr", "wlc", "rr", "sh", "mh", "fo"))
	all := []string{serverA, serverB, serverC}
	for _, i := range g.Perm(len(all))[:2+g.IntN(2)] {
		r.servers = append(r.servers, checked(all[i]))
	}
	switch g.IntN(12) {
	case 0:
		r.head = "~ 0"
		for i := range r.servers {
			r.servers[i].head = strings.Replace(r.servers[i].head, "#", "0", 1)
		}
	case 1:
		r.head = "group G#"
		r.group = sharedVIP + " #;~ #"
	case 2:
		r.head = "group G#"
		r.group = sharedVIP + "-101 #"
	case 3:
		r.head = "2001:db8::100 #"
		r.six = true
	case 4:
		r.lines[0] = "protocol UDP"
	}
	return r
}

// addPool adds random weights, checks and rules for the pool, and a change for the reload.
func (g generator) addPool(r *row) {
	total := 0
	for i := range r.servers {
		s := &r.servers[i]
		weight := g.IntN(4)
		total += weight
		s.lines = append(s.lines, "weight "+strconv.Itoa(weight))
		switch g.IntN(8) {
		case 0:
			s.checks = nil
		case 1:
			s.checks = append(s.checks, quickCheck+";connect_ip "+serverB)
		}
	}
	sometimes := func(percent int, line string) {
		if g.IntN(100) < percent {
			r.lines = append(r.lines, line)
		}
	}
	sometimes(70, "quorum "+strconv.Itoa(1+g.IntN(total+1)))
	sometimes(40, "hysteresis "+g.pick("1", "2"))
	sometimes(70, "sorry_server "+g.pick(sorryServer, sorryServer+" #"))
	sometimes(20, "sorry_server_inhibit")
	sometimes(30, "inhibit_on_failure")
	sometimes(30, "alpha")
	sometimes(20, "persistence_timeout 50")
	changes := []func(*row){
		nil,
		func(r *row) { r.servers = r.servers[1:] },
		func(r *row) { r.servers[0].lines = []string{"weight 5"} },
		func(r *row) { r.lines = append(r.lines, "lvs_sched lc;persistence_timeout 70") },
		func(r *row) { r.servers = append(r.servers, checked(steadyServer)) },
	}
	r.reload = changes[g.IntN(len(changes))]
}

// A place adds lines to a row.
type place struct {
	name string
	add  func(r *row, lines string)
}

var (
	inService = place{"the virtual server", func(r *row, lines string) { r.lines = append(r.lines, lines) }}
	inOne     = place{"one real server", func(r *row, lines string) {
		r.servers[0].lines = append(r.servers[0].lines, lines)
	}}
	inAll = place{"all real servers", func(r *row, lines string) {
		for i := range r.servers {
			r.servers[i].lines = append(r.servers[i].lines, lines)
		}
	}}
	inCheck = place{"the check", func(r *row, lines string) { r.servers[0].checks[0] += ";" + lines }}
)

// setting is a keyword whose value varies.
type setting struct {
	keyword, oldName string
	valid            [2]string
	others           []string // further values; most keywords without one keep keepalived from starting
	places           []place
	needs            string // lines of the virtual server
	affects          effect
}

// effect is what a setting changes. Checks are expensive in the guest, so a row has only those that its setting needs.
type effect int

const (
	onTable  effect = iota // the row has no checks
	onPool                 // all its servers are checked
	onChecks               // it has one checked server, which stays up
)

// numbers returns the numbers at the ends of a range, and beyond.
func numbers(limits ...int64) []string {
	all := []string{"0", "1", "-1", "5x"}
	for _, limit := range limits {
		all = append(all, fmt.Sprint(limit), fmt.Sprint(limit+1))
	}
	return all
}

func settings() []setting {
	const sorry = "sorry_server " + sorryServer
	service := []place{inService}
	levels := []place{inService, inOne, inCheck}
	methods := []string{"dr", "NAT", "TUN type gre", "TUN type gue port 6080 csum", "TUN type gue", "TUN type gre fast"}
	return []setting{
		{keyword: "protocol", valid: [2]string{"UDP", "TCP"}, others: []string{"tcp", "SCTP"}, places: service},
		{
			keyword: "lvs_sched", oldName: "lb_algo", valid: [2]string{"lc", "sed"}, places: service,
			others: []string{
				"RR", "lblc", "sh;sh-port;sh-fallback", "mh;flag-1;flag-2",
				"rr;sh-port", "rr;flag-1", "mh;sh-port", "rr;sh-port;lvs_sched sh",
			},
		},
		{
			keyword: "lvs_method", oldName: "lb_kind", valid: [2]string{"DR", "TUN"}, others: methods,
			places: []place{inService, inOne, inAll},
		},
		{keyword: "sorry_server_lvs_method", valid: [2]string{"DR", "NAT"}, needs: sorry, places: service, affects: onPool},
		{
			keyword: "persistence_timeout", valid: [2]string{"50", "70"},
			others: append(numbers(2678400), ""), places: service,
		},
		{
			keyword: "persistence_granularity", valid: [2]string{"255.255.255.0", "255.255.0.0"}, places: service,
			others: []string{"0.0.0.0", "255.255.255.255", "255.0.255.0", "24", "255.255.255.0;persistence_timeout 0"},
		},
		{keyword: "weight", valid: [2]string{"5", "7"}, others: numbers(65535, 1<<31-1), places: []place{inService, inOne}},
		{
			keyword: "uthreshold", valid: [2]string{"50", "70"},
			others: append(numbers(), "4294967296"), places: []place{inOne},
		},
		{
			keyword: "lthreshold", valid: [2]string{"5;uthreshold 9", "7;uthreshold 9"}, places: []place{inOne},
			others: []string{"0", "5", "9;uthreshold 9", "10;uthreshold 9"},
		},
		{
			keyword: "quorum", valid: [2]string{"2", "3"}, others: numbers(1<<32 - 1), needs: sorry,
			places: service, affects: onPool,
		},
		{
			keyword: "hysteresis", valid: [2]string{"1", "2"}, others: numbers(1<<32 - 1),
			needs: sorry + ";quorum 2", places: service, affects: onPool,
		},
		{
			keyword: "inhibit_on_failure", valid: [2]string{"on", "off"}, others: []string{""},
			places: []place{inService, inOne},
		},
		{
			keyword: "sorry_server", valid: [2]string{sorryServer, steadyServer}, places: service,
			others:  []string{sorryServer + " 0", sorryServer + " 8080", sorryServer + " 65536", sorryServer + " word"},
			affects: onPool,
		},
		{keyword: "retry", valid: [2]string{"2", "3"}, others: numbers(99), places: levels, affects: onChecks},
		{
			keyword: "delay_loop", valid: [2]string{"7", "8.5"}, others: []string{"0", "-1"},
			places: levels, affects: onChecks,
		},
		{keyword: "connect_timeout", valid: [2]string{"2", "3"}, others: []string{"0"}, places: levels, affects: onChecks},
		{
			keyword: "delay_before_retry", valid: [2]string{"2", "3"}, others: []string{"0", "3s"}, places: levels,
			needs: "retry 2", affects: onChecks,
		},
	}
}

// variants returns the ways in which a setting may be written.
func (s setting) variants() []string {
	line := func(value string) string { return s.keyword + " " + value }
	first := line(s.valid[0])
	all := []string{
		"", first, line("word"), strings.ToUpper(first),
		first + ";" + line(s.valid[1]), first + ";" + line("word"),
	}
	for _, value := range s.others {
		all = append(all, line(value))
	}
	if s.oldName != "" {
		all = append(all, s.oldName+" "+s.valid[0])
	}
	return all
}

// rowFor returns a row in which a setting can vary.
func (g generator) rowFor(s setting) row {
	r := g.ordinary("")
	for s.keyword == "persistence_granularity" && r.group != "" { // there a number makes keepalived expect IPv6
		r = g.ordinary("")
	}
	switch s.affects {
	case onTable:
		for i := range r.servers {
			r.servers[i].checks = nil
		}
	case onChecks:
		steady := realServer{head: steadyServer + " #", checks: []string{"connect_port " + checkPort}}
		r = plain("", "lvs_method NAT", steady)
		r.lines[1] = "delay_loop 50"
	}
	return r
}

// valueRows returns a row for each variant of each setting, in each of its places.
func (g generator) valueRows() (rows []row) {
	for _, s := range settings() {
		for _, variant := range s.variants() {
			for i, at := range s.places {
				if variant == "" && i > 0 {
					continue
				}
				r := g.rowFor(s)
				r.name = fmt.Sprintf("%s as %q in %s", s.keyword, variant, at.name)
				if i == 0 || g.IntN(2) == 0 { // otherwise an inner block may inherit
					r.remove(s.keyword)
				}
				inService.add(&r, s.needs)
				at.add(&r, variant)
				rows = append(rows, r)
			}
		}
	}
	return rows
}

// specialRows returns unusual listeners and servers.
func specialRows() (rows []row) {
	a, b := checked(serverA), checked(serverB)
	at := func(head string) realServer { return realServer{head: head, checks: a.checks} }
	unchecked := func(head string) realServer { return realServer{head: head} }
	for _, method := range []string{"NAT", "DR"} {
		add := func(name, lines string, servers ...realServer) {
			rows = append(rows, plain(name+" with "+method, "lvs_method "+method+";"+lines, servers...))
		}
		for _, port := range []string{"", "0", "8080", "65536", "word"} {
			add("a real server at port "+port, "", at(serverA+" "+port), unchecked(serverB))
		}
		for _, self := range []string{"127.0.0.1", innerAddress, sharedVIP} {
			for _, port := range []string{"#", "8080"} {
				add("the director as a real server", "", unchecked(serverA), unchecked(self+" "+port))
				add("the director as the sorry server", "sorry_server "+self+" "+port, a)
			}
		}
		add("the same server twice", "", a, checked(serverA, "weight 3"), b)
		add("one server at two ports", "", at(serverA+" 8080"), a)
		add("a real server as the sorry server", "sorry_server "+serverA+" #", a, b)
		add("a server of the other family", "", a, unchecked("2001:db8:1::12 #"))
		add("a server with a name", "", a, at("www.example.org #"))
		add("no server", "")
		add("ops with TCP", "ops", a)
		add("ops with UDP", "protocol UDP;ops", a)
		add("an engine", "protocol UDP;persistence_timeout;persistence_engine sip", a)
		add("a method before its sorry server", "sorry_server_lvs_method TUN;sorry_server "+sorryServer, a)
		add("DR to the director", "sorry_server 127.0.0.1;sorry_server_lvs_method DR", a)
		add("an engine without persistence", "protocol UDP;persistence_engine sip", a)
		add("a check without a program", "", a, realServer{head: serverB + " #", lines: []string{"MISC_CHECK {;}"}})
		add("large weights", "quorum 100000;sorry_server "+sorryServer,
			checked(serverA, "weight 100000"), checked(serverB, "weight 10"))
	}

	listen := func(head, group string) *row {
		r := plain("listens on "+head+" "+group, "lvs_method DR", unchecked(serverA), unchecked(serverB))
		r.head = head
		r.group = group
		rows = append(rows, r)
		return &rows[len(rows)-1]
	}
	heads := []string{"~", "~ 65535", "~ 65536", "~ word", "~/24 80", "www.example.org #", "fwmark #", "group G#"}
	for _, head := range heads {
		listen(head, "")
	}
	groups := []string{"~ 80;~ 81", "~ 0", "192.0.2.100/31 #", "192.0.2.101/31 #;~ #", "~ #;word #", "~ #;fwmark #"}
	for _, group := range groups {
		listen("group G#", group)
	}
	listen("~ #", "").unheld = true
	for _, prefix := range []string{"64", "128", "129", "0"} {
		r := listen("2001:db8::100 #", "")
		r.six = true
		r.lines = append(r.lines, "persistence_granularity "+prefix)
	}
	masked := listen("group G#", "~ 80")
	masked.lines = append(masked.lines, "persistence_granularity 255.255.255.0")
	const secondBlock = "};};virtual_server ~ 80 {;protocol TCP;lvs_method DR;real_server " + steadyServer + " {"
	repeated := listen("~ 80", "")
	repeated.servers[1].lines = []string{secondBlock}

	const sorry = "lvs_method NAT;sorry_server " + sorryServer
	growing := plain("a reload adds a server to a lost quorum", sorry+";quorum 9", checked(serverC))
	growing.reload = func(r *row) { r.servers = append(r.servers, checked(steadyServer)) }
	web := func(address string) realServer {
		return realServer{head: address + " #", lines: []string{"HTTP_GET {;retry 0;url {;path /;};}"}}
	}
	rows = append(rows,
		growing,
		plain("web servers that are down", sorry+";alpha", web(serverA), web(serverB)),
		plain("hysteresis at the start", sorry+";quorum 2;hysteresis 1;alpha", a, b, checked(serverC)),
		plain("weights for a hash", "lvs_method NAT;lvs_sched sh;weight 500", unchecked(serverA), unchecked(serverB)),
	)

	sample := plain("a leftover of the sample", "lvs_method NAT", unchecked("192.168.200.4 1358"))
	sample.head = "10.10.10.3 1358"
	return append(rows, sample)
}

// talkingRows returns the rows to which a client keeps connections. Each connection has only one possible server.
func talkingRows() []row {
	const sorry = "sorry_server " + sorryServer + " #"
	first, second := checked(serverA, "weight 2"), checked(serverB)
	talking := func(name, fate, lines string, servers ...realServer) row {
		r := plain(name, "lvs_method NAT;lvs_sched fo;"+lines, servers...)
		r.talks = true
		r.fate = fate
		return r
	}
	removed := talking("a reload removes a server", removedServer, "", checked(steadyServer, "weight 2"), second)
	removed.reload = func(r *row) { r.servers = r.servers[1:] }
	return []row{
		talking("a pool", "", "", first, second),
		talking("a pool with inhibit", "", "inhibit_on_failure", first, second),
		talking("one server at a time", "", sorry, first),
		talking("a standby with inhibit", "", sorry+";sorry_server_inhibit", first),
		talking("inhibit before the standby", "", "sorry_server_inhibit;"+sorry, first),
		talking("inhibit for a server and its standby", "", "inhibit_on_failure;"+sorry, first),
		talking("a pool with a sorry server", "", sorry, first, second),
		talking("a quorum", lostQuorum, sorry+";sorry_server_inhibit;quorum 3", checked(steadyServer, "weight 2"), second),
		talking("inhibit for one server", someInhibited, "", first, checked(serverB, "inhibit_on_failure")),
		removed,
	}
}

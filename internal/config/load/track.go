package load

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// trackBlock is one element of a "track" list: the result, and the places of its parts.
type trackBlock struct {
	config.Tracker
	head    place // of the tracker as a whole
	subject place // of what the tracker watches, such as the name of the interface
	weight  field[int64]
	leader  field[bool]
	command []string // the program of a script tracker, with its arguments
	user    string   // the user that runs the script
}

// trackSubjects are the keys that say what to track. Each tracker has one of them.
func trackSubjects() []string {
	return []string{"interface", "script", "file", "process", "gateway", "service", "check"}
}

// leaderKinds are the kinds of trackers that can find out which node is the leader.
var leaderKinds = []string{config.TrackCheck, config.TrackScript, config.TrackFile, config.TrackProcess}

// trackDecoders maps each subject to the function that reads the keys of such a tracker.
var trackDecoders = map[string]func(*loader, *table, *trackBlock){
	"interface": (*loader).decodeTrackInterface,
	"script":    (*loader).decodeTrackScript,
	"file":      (*loader).decodeTrackFile,
	"process":   (*loader).decodeTrackProcess,
	"gateway":   (*loader).decodeTrackGateway,
	"service":   (*loader).decodeTrackService,
	"check":     (*loader).decodeTrackHealth,
}

// decodeTrack reads the list called track. It omits trackers with errors.
func (l *loader) decodeTrack(t *table) []trackBlock {
	n := t.child("track")
	isList := n != nil && n.Kind == syntax.Array && len(n.Children) > 0
	if isList && n.Children[0].Kind == syntax.String {
		for _, e := range n.Children {
			if e.Kind == syntax.String {
				at := t.valueOf(e).as(theBlock)
				t.found.add(at, trackedByName(e.Text))
			}
		}
		return nil
	}
	tables, _ := t.tables("track")
	var blocks []trackBlock
	for _, c := range tables {
		if b, ok := l.decodeTracker(c); ok {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

func (l *loader) decodeTracker(t *table) (trackBlock, bool) {
	b := trackBlock{head: t.as(theBlock)}
	given := slicesx.Filter(trackSubjects(), func(key string) bool {
		return t.child(key) != nil
	})
	// A gateway may have an interface too.
	if slices.Contains(given, "gateway") {
		given = slices.DeleteFunc(given, func(key string) bool { return key == "interface" })
	}
	switch len(given) {
	case 0:
		likeSubject := func(key string) bool { return spelling.Nearest(key, trackSubjects()) != "" }
		if slices.ContainsFunc(t.keys(), likeSubject) {
			t.known = trackSubjects()
			t.finish() // suggests the right key
		} else {
			t.found.add(b.head, t.missingSubject())
		}
		return b, false
	case 1: // as it should be
	default:
		t.found.add(t.at(given[1]), problem{
			message: "a tracker can track only one thing, and this one already has " + given[0],
			legal:   "a tracker { … } for each",
		})
		return b, false
	}

	subject := given[0]
	before := len(t.found.findings)
	b.Label = t.name("name").value
	b.weight = t.number("weight", -track.MaxWeight, track.MaxWeight)
	decode := trackDecoders[subject]
	decode(l, t, &b)
	mayLead := slices.Contains([]string{"check", "script", "file", "process"}, subject)
	if mayLead || t.child("leader") != nil {
		b.leader = t.boolean("leader")
	}
	t.finish()

	b.Leader = b.leader.value
	switch {
	case b.Leader && b.weight.good:
		t.found.add(b.leader.place, problem{
			message: "with a weight, a node that is not the leader could hold the VIP",
			legal:   "leader or weight",
		})
	case b.Leader && !slices.Contains(leaderKinds, b.Kind):
		t.found.add(b.leader.place, problem{
			message: "this tracker cannot find out which node is the leader",
			legal:   "leader with check, script, process, or a file without number",
		})
	}
	if b.weight.good && b.weight.value == 0 {
		t.found.add(b.weight.place, problem{
			message: "a weight of 0 has no effect",
			legal:   "-254 to 254; without a weight, the node is ineligible while the tracker is down",
		})
	}
	b.Weight = int(b.weight.value)
	ownFindings := t.found.findings[before:]
	return b, !ownFindings.haveErrors()
}

func (l *loader) decodeTrackInterface(t *table, b *trackBlock) {
	f := t.iface()
	delay := span{high: 255 * time.Second}
	b.Kind = config.TrackInterface
	b.Subject = f.value
	b.subject = f.place
	b.DownDelay = t.duration("down_delay", delay).value
	b.UpDelay = t.duration("up_delay", delay).value
}

func (l *loader) decodeTrackScript(t *table, b *trackBlock) {
	words := t.command("script")
	b.command = slicesx.Map(words, field[string].getValue)
	b.user = t.name("user").or("nobody")
	hasProgram := len(words) > 0 && words[0].good
	if process := searchedProcess(b.command); process != "" {
		prob := problem{
			message:    "unless this runs as root, it may not find the process",
			legal:      "a process tracker, which needs no script",
			suggestion: "process = " + strconv.Quote(process),
		}
		if filepath.IsAbs(b.command[0]) {
			t.found.warn(t.atKey("script"), prob)
		} else {
			prob.message = "not an absolute path; also, " + prob.message
			t.found.add(t.atKey("script"), prob)
		}
	} else if hasProgram && !filepath.IsAbs(b.command[0]) {
		t.found.add(words[0].place, problem{
			message: "not an absolute path",
			legal:   commandLegal + builtinCheckHint(strings.Join(b.command, " ")),
		})
	}
	b.Kind = config.TrackScript
	if len(words) > 0 {
		b.subject = words[0].place
		b.Subject = secret.Command(b.command).String()
	}
	options := healthcheck.Encode(healthcheck.Exec{Command: b.command, User: b.user})
	b.Check = decodeTrackCheck(t, "exec", options, defaultTimes)
}

func (l *loader) decodeTrackFile(t *table, b *trackBlock) {
	isPath := func(path string) bool {
		return filepath.IsAbs(path) && !strings.ContainsAny(path, "\x00{}")
	}
	absolutePath := matching("an absolute path", "not an absolute path", isPath)
	path := t.read[string]("file", absolutePath)
	when := t.choice("up_when", healthcheck.FileStates())
	number := t.boolean("number")
	b.Kind = config.TrackFile
	b.Subject = path.value
	b.subject = path.place
	kind := "file"
	options := healthcheck.Encode(healthcheck.File{Path: path.value, UpWhen: when.or("present")})
	if number.value {
		if when.good {
			t.found.add(when.place, problem{message: "no effect with number = true", legal: "up_when or number = true"})
		}
		if b.weight.good {
			t.found.add(b.weight.place, problem{
				message: "no effect with number = true: the number in the file changes the priority",
				legal:   "weight or number = true",
			})
		}
		b.Kind = config.TrackNumber
		kind = track.TypeNumber
		options = track.Encode(track.Number{Path: path.value})
	}
	b.Check = decodeTrackCheck(t, kind, options, checkTimes{every: time.Second, rise: 1, fall: 1})
}

const processLegal = "the name of a program, without its path"

// processName reads the setting process, and reports what can't be the name of one.
func (t *table) processName() field[string] {
	name := t.str("process", processLegal)
	if !name.good {
		return name
	}
	if name.value == "" || strings.ContainsAny(name.value, "/\x00") {
		prob := problem{message: "not the name of a program", legal: processLegal}
		if base := filepath.Base(name.value); isName(base) {
			prob.suggestion = strconv.Quote(base)
		}
		t.found.add(name.place, prob)
	}
	if prob := wrongProcess(name.value); prob.message != "" {
		t.found.fault(t.atKey("process"), prob)
	}
	return name
}

func (l *loader) decodeTrackProcess(t *table, b *trackBlock) {
	name := t.processName()
	arguments := t.str("arguments", "words of the command line, separated by single spaces")
	atLeast := t.number("at_least", 1, 100000)
	b.Kind = config.TrackProcess
	b.Subject = name.value
	b.subject = name.place
	program, rest, hasSpace := strings.Cut(name.value, " ")
	if name.good && hasSpace && !arguments.set && wrongProcess(name.value).message == "" {
		rest = strings.TrimSpace(rest)
		t.found.warn(t.atKey("process"), problem{
			message:    "the name of a program has no spaces",
			legal:      "only the name, and a separate setting for the arguments",
			suggestion: fmt.Sprintf("process = %q, arguments = %q", program, rest),
		})
	}
	if arguments.good && arguments.value != "" {
		b.Subject += " " + arguments.value
	}
	options := track.Encode(track.Process{
		Name:      name.value,
		Arguments: arguments.value,
		AtLeast:   int(atLeast.or(1)),
	})
	b.Polled = t.isSet("every")
	b.Check = decodeTrackCheck(t, track.TypeProcess, options, checkTimes{every: time.Second, rise: 1, fall: 1})
}

func (l *loader) decodeTrackGateway(t *table, b *trackBlock) {
	const legal = "an IPv4 or IPv6 address"
	f := t.str("gateway", legal)
	by := t.choice("by", []string{config.TrackPing, config.TrackARP})
	iface := t.iface()
	address, _ := netip.ParseAddr(f.value)
	ofHost := isUnicast(address) && !address.Is4In6()
	if f.good && !ofHost {
		t.found.add(f.place, problem{message: "not the address of a host", legal: legal})
	}

	b.Kind = by.or(config.TrackPing)
	b.Subject = f.value
	b.subject = f.place
	b.Address = address
	kind := b.Kind
	options := healthcheck.Options("")
	switch {
	case b.Kind == config.TrackARP && !iface.set && by.valid():
		t.found.add(by.place, problem{
			message: "the interface of the gateway is missing",
			legal:   `set interface too: interface = "eth0"`,
		})
	case b.Kind == config.TrackARP:
		l.expectOnHost(iface, iface.value, "the tracker is down")
		kind = track.TypeNeighbour
		options = track.Encode(track.Neighbour{Interface: iface.value})
	case iface.set && by.valid():
		t.found.add(iface.place, problem{
			message: "no effect on a ping, which follows the routes",
			legal:   `interface only with by = "arp"`,
		})
	}
	times := checkTimes{every: time.Second, rise: defaultTimes.rise, fall: defaultTimes.fall}
	b.Check = decodeTrackCheck(t, kind, options, times)
}

func (l *loader) decodeTrackService(t *table, b *trackBlock) {
	f := t.name("service")
	t.choice("below", []string{"quorum"}) // only checked, because it has just one valid value
	b.Kind = config.TrackService
	b.Subject = f.value
	b.subject = f.place
}

// decodeTrackHealth reads a health check like that of a real server. Its default address is this
// host.
func (l *loader) decodeTrackHealth(t *table, b *trackBlock) {
	b.Kind = config.TrackCheck
	b.subject = t.atKey("check")
	b.Check = decodeTrackCheck(t, "", "", defaultTimes) // the type and the options follow below
	v, _ := t.get("check")
	if v.node.Kind != syntax.Table {
		v.reportType("a table", `{ type = "http", port = 8080, path = "/healthz" }`, "")
		return
	}
	c := v.table()
	target, kind, typeValid := l.decodeTarget(c, ofTracker)
	if !typeValid {
		return
	}
	if kind.name == "ping" {
		c.require("address") // a ping of this host always succeeds
	}
	if !kind.portless {
		c.require("port")
	}
	b.Check.Type = target.Type
	b.Check.Port = target.Port
	b.Check.Source = target.Source
	b.Check.Reset = target.Reset
	b.Check.Options = l.readOptions(kind, c)

	pathNeedsPort := c.isSet("path") && strings.Contains(c.child("path").Text, "{port}")
	if kind.portless && pathNeedsPort {
		c.found.add(c.at("path"), problem{message: "{port} has no value here, because a tracker has no real server"})
	}
	for _, key := range []string{"every", "timeout", "rise", "fall"} {
		if c.child(key) != nil {
			c.known = append(c.known, key)
			c.found.add(c.atKey(key), problem{
				message: "this setting belongs next to check, not inside it",
				legal:   "{ check = { … }, " + key + " = … }",
			})
		}
	}
	c.finish()
	b.Address = cmp.Or(target.Address, config.Loopback(false))
	b.Subject = checkSubject(*b.Check, b.Address)
}

// decodeTrackCheck returns a check with the given type and options, and with the times from the tracker's table.
func decodeTrackCheck(t *table, kind string, options healthcheck.Options, times checkTimes) *config.Check {
	c := &config.Check{Type: kind, Options: options}
	readTimes(c, t, times)
	return c
}

func trackers(blocks []trackBlock) []config.Tracker {
	return slicesx.Map(blocks, func(b trackBlock) config.Tracker { return b.Tracker })
}

// checkTracks checks the trackers of each block.
func (doc *document) checkTracks() {
	services := make(map[string]bool, len(doc.services))
	for _, s := range doc.services {
		services[s.Service.Name] = true
	}
	for _, b := range doc.vrrp {
		doc.checkTrack(b.track, b.VRRP.Interface, services)
	}
	for _, g := range doc.groups {
		doc.checkTrack(g.track, "", services)
	}
	for _, b := range doc.anycast {
		doc.checkTrack(b.track, "", services)
	}
	doc.checkLeaders()
}

// checkLeaders refuses a tracker with leader = true if one of the virtual routers that it affects has keep_if_all_down.
func (doc *document) checkLeaders() {
	// keepers maps the name of a router to that of the router whose keep_if_all_down applies to it: itself, or a
	// member of its group.
	keepers := make(map[string]string)
	check := func(blocks []trackBlock, keeper string) {
		for _, b := range blocks {
			if b.Leader && keeper != "" {
				doc.report.add(b.leader.place, problem{
					message: "with keep_if_all_down of " + strconv.Quote(keeper) +
						", a node that is not the leader could hold the VIP",
					legal: "leader or keep_if_all_down",
				})
			}
		}
	}
	for _, v := range doc.vrrp {
		if v.KeepIfAllDown {
			keepers[v.Name] = v.Name
		}
	}
	for _, g := range doc.groups {
		keeper, _ := slicesx.Find(g.Members, func(member string) bool {
			return keepers[member] != ""
		})
		for _, member := range g.Members {
			keepers[member] = keeper
		}
		check(g.track, keeper)
	}
	for _, v := range doc.vrrp {
		check(v.track, keepers[v.Name])
	}
}

// checkTrack checks trackers against one another, the services and this host. primary is the
// interface of the virtual router.
func (doc *document) checkTrack(blocks []trackBlock, primary string, services map[string]bool) {
	seen := firstPlaces[string]{}
	for _, b := range blocks {
		again := problem{message: "tracked already"}
		if b.Kind == config.TrackCheck {
			again.legal = "a different name for each, if the checks differ"
		}
		identity := b.Name() + strings.Join(b.command, " ")
		unique := seen.claim(identity, b.subject, &doc.report, again)
		if !unique {
			continue
		}
		switch {
		case b.Kind == config.TrackInterface && b.Subject == primary:
			prob := problem{message: "the router's own interface is always tracked"}
			if b.DownDelay > 0 {
				prob.message += ", without down_delay"
			}
			doc.report.warn(b.subject, prob)
		case b.Kind == config.TrackInterface:
			doc.warnIfMissing(b.subject, b.Subject, "the tracker is down")
		case b.Kind == config.TrackService && !services[b.Subject]:
			doc.reportUnknownService(b)
		case b.Kind == config.TrackScript:
			doc.checkProgram(b.subject, b.command, b.user, severityError)
		}
	}
}

func (doc *document) reportUnknownService(b trackBlock) {
	names := slicesx.Map(doc.services, func(s *serviceBlock) string { return s.Service.Name })
	if len(names) == 0 {
		doc.report.add(b.subject, problem{
			message: "there is no [[service]]",
			legal:   `process = "haproxy" for a program on this host`,
		})
	} else {
		doc.report.add(b.subject, problem{
			message:    "there is no [[service]] with this name",
			legal:      syntax.Shorten(commaList(names)),
			suggestion: nearestQuoted(b.Subject, names),
		})
	}
}

// checkProgram checks that a user can run a program, and that no other user can change the program. If another user can
// change it, ifUnsafe is the severity. Without Options.RequireDirector, a problem is only a warning. In a
// configuration that was accepted before, it is only a fault, so that the configuration stays valid.
func (doc *document) checkProgram(at place, command []string, user string, ifUnsafe severity) {
	var err error
	if doc.opt.Program != nil {
		err = doc.opt.Program(command, user)
	}
	acceptedBefore := doc.opt.Known.Node != ""
	runsHere := doc.opt.RequireDirector || acceptedBefore
	if err != nil && runsHere {
		severity := severityFault
		if errors.Is(err, script.ErrUnsafe) && !acceptedBefore {
			severity = ifUnsafe
		}
		prob := problem{message: err.Error(), legal: programLegal}
		doc.report = append(doc.report, finding{place: at, problem: prob, severity: severity})
		return
	}
	if err == nil && doc.opt.Runnable != nil && len(command) > 0 {
		err = doc.opt.Runnable(command[0], user)
	}
	if err != nil {
		doc.report.warn(at, problem{message: "on this host: " + err.Error()})
	}
}

const programLegal = "a program that only root can change, in directories that only root can change"

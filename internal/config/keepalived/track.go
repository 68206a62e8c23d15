package keepalived

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// tracker is one element of track.
type tracker struct {
	Place
	id      string   // the kind and the name in keepalived
	subject string   // in TOML, such as `process = "haproxy"`
	command []string // a command with the same result, or nil
	options []string // in TOML

	every, timeout time.Duration // zero if the tracker has no checks
	fall, rise     int
	user           string
	weight         int
}

func (k *tracker) String() string {
	fields := append([]string{k.subject}, k.options...)
	add := func(key, value, standard string) {
		if value != standard {
			fields = append(fields, key+" = "+value)
		}
	}
	if k.every > 0 {
		standard := tracker{every: second, fall: 1, rise: 1}
		if strings.HasPrefix(k.subject, "script") {
			standard = tracker{every: 2 * second, fall: 3, rise: 2}
		}
		add("every", quote(readable(k.every)), quote(readable(standard.every)))
		if k.user != "" {
			add("timeout", quote(readable(k.timeout)), quote(readable(min(second, k.every))))
		}
		add("fall", strconv.Itoa(k.fall), strconv.Itoa(standard.fall))
		add("rise", strconv.Itoa(k.rise), strconv.Itoa(standard.rise))
		if k.user != "" {
			add("user", quote(k.user), `"nobody"`)
		}
	}
	add("weight", strconv.Itoa(k.weight), "0")
	return "{ " + strings.Join(fields, ", ") + " }"
}

// run makes the tracker run a command.
func (k *tracker) run(command ...string) {
	k.command = command
	k.subject = "script = " + quoted(command)
	if k.user == "" {
		k.user = "root"
		k.timeout = k.every
	}
}

// trackers translates the trackers of an instance or a group. It omits the instance's interface, named by the parameter
// own, and the interfaces of the other group members, because haldir always tracks them.
func (t *translator) trackers(s *statement, own string) []*tracker {
	var all []*tracker
	for _, kind := range []string{"interface", "script", "process", "file"} {
		for _, use := range s.entries("track_" + kind) {
			if k := t.tracker(s, kind, use, own); k != nil && find(all, k.id) == nil {
				all = append(all, k)
			}
		}
	}
	return all
}

// find returns the tracker with an id, or nil.
func find(all []*tracker, id string) *tracker {
	return firstOf(all, func(k *tracker) bool { return k.id == id })
}

// addTrack adds trackers to the list under the key "track".
func (b *block) addTrack(all []*tracker) {
	for _, k := range all {
		b.add(k.Place, "track", k.String())
	}
}

// definitions maps each kind of tracker to the keywords that define it.
var definitions = map[string][]string{
	"script":  {"vrrp_script"},
	"process": {"vrrp_track_process"},
	"file":    {"track_file", "vrrp_track_file"},
}

// tracker translates one line of a track_ list. It returns nil if haldir needs no tracker for it.
func (t *translator) tracker(s *statement, kind string, use *statement, own string) *tracker {
	for i := 0; i < len(use.args); i++ {
		switch use.args[i] {
		case "weight":
			i++
		case "reverse", "noreverse":
		default:
			t.notes.do(use.Place, use.text(), "keepalived ignores the line, because it reads only one name per line")
			return nil
		}
	}
	k := &tracker{Place: use.Place, id: kind + " " + use.name}
	if kind == "interface" {
		if use.name == own || t.inGroup(s, use.name) {
			return nil
		}
		k.subject = "interface = " + quote(use.name)
		if d := t.delays.get(use.name); d != nil {
			down := t.seconds(d, 0, 0)
			up := down
			if len(d.args) > 1 {
				up = t.seconds(d, 1, down)
			}
			k.options = []string{"down_delay = " + quote(readable(down)), "up_delay = " + quote(readable(up))}
		}
		return t.weigh(s, kind, k, use, nil)
	}
	// keepalived ignores further definitions with the same name.
	d := firstOf(t.root.named(definitions[kind]...), func(d *statement) bool { return d.arg(0) == use.name })
	if d == nil || d.order > s.order {
		t.notes.do(use.Place, use.name, "keepalived ignores it, because no such %s is defined before it", kind)
		return nil
	}
	d.used = true
	switch line := d.get(kind); {
	case len(line.command()) == 0:
		t.notes.do(d.Place, d.text(), "has no %s, so keepalived ignores it", kind)
		return nil
	case kind == "file":
		return t.file(s, d, use, k)
	case kind == "process":
		t.process(d, k)
	case !t.script(d, k):
		return nil
	}
	return t.weigh(s, kind, k, use, d)
}

// inGroup reports whether another member of the instance's group has the interface, and tracks it.
func (t *translator) inGroup(s *statement, ifname string) bool {
	g := t.grouped[s.arg(0)]
	if g == nil || s.name != "vrrp_instance" {
		return false
	}
	return slices.ContainsFunc(t.root.named("vrrp_instance"), func(other *statement) bool {
		if other == s || t.grouped[other.arg(0)] != g {
			return false
		}
		return other.get("interface").arg(0) == ifname && other.get("dont_track_primary") == nil
	})
}

// weight returns the weight of a tracker and where it is set: in the list, or else in the definition.
func (t *translator) weight(use, definition *statement, fallback int) (at *statement, weight int, reverse bool) {
	if i := slices.Index(use.args, "weight"); i >= 0 {
		return use, t.number(use, i+1, -254, 254, fallback), slices.Contains(use.args, "reverse")
	}
	if w := definition.get("weight"); w != nil {
		return w, t.number(w, 0, -254, 254, fallback), w.arg(1) == "reverse"
	}
	return definition, fallback, false
}

// unweighted reports whether s is a member of a sync group in which the weights of members do not count.
func (t *translator) unweighted(s *statement) bool {
	g := t.grouped[s.arg(0)]
	return s.name == "vrrp_instance" && g != nil && g.get("sync_group_tracking_weight", "global_tracking") == nil
}

const noWeight = "keepalived ignores this tracker, " +
	"because its weight does not count in a member of a vrrp_sync_group: " +
	"track it in the [[sync_group]] if you need it"

// weigh sets the weight of a tracker. It returns nil if keepalived ignores the tracker, or if haldir
// does not support its weight.
func (t *translator) weigh(s *statement, kind string, k *tracker, use, definition *statement) *tracker {
	at, weight, reverse := t.weight(use, definition, 0)
	if weight == 0 && strings.HasPrefix(k.subject, "process = ") {
		t.notes.differs(k.Place, use.name,
			"until this was up once on a node, its failure may be a mistake in the tracker, "+
				"so the node still serves if no better one can. With keepalived, no node would have the addresses")
	}
	switch {
	case weight == 0 || t.stopsKeepalived(definition.get("script")):
	case t.unweighted(s) && kind != "process":
		t.notes.do(at.Place, at.text(), noWeight)
		return nil
	case reverse:
		t.notes.do(at.Place, at.text(),
			"haldir does not support reverse, so the tracker was left out: "+
				"change the sign of the weight, and adjust the priorities")
		return nil
	default:
		k.weight = weight
	}
	return k
}

// script translates a vrrp_script. It returns false if keepalived ignores it.
func (t *translator) script(d *statement, k *tracker) bool {
	line := d.get("script")
	words := line.command()
	interval, every := t.positive("interval", second, d)
	k.every = t.within(interval, every, 100*time.Millisecond, time.Hour, time.Millisecond)
	k.fall = t.number(d.get("fall"), 0, 1, 100, 1)
	k.rise = t.number(d.get("rise"), 0, 1, 100, 1)
	user := t.user(d.get("user"), 0)
	if name := processOf(words, user); name != "" {
		k.subject = "process = " + quote(name)
		k.command = words
		t.reportPidof(line, words)
		return true
	}
	if t.stopsKeepalived(line) {
		k.fall = 1
		t.notes.do(line.Place, path.Base(words[0]),
			"stops keepalived, which no longer moves the addresses: "+
				"the script must exit with a status other than 0 in this case. "+
				"When it succeeds again, the node rejoins the election")
	}
	words = t.runnable(line, words, user)
	if words == nil {
		return false
	}
	limit, timeout := t.positive("timeout", k.every, d)
	k.timeout = t.within(limit, timeout, 10*time.Millisecond, time.Hour, time.Millisecond)
	k.user = user
	k.run(words...)
	return true
}

// process translates a vrrp_track_process.
func (t *translator) process(d *statement, k *tracker) {
	words := d.get("process").command()
	checks := func(delay *statement) int { return min(100, 1+int(t.seconds(delay, 0, 0)/second)) }
	k.every = second
	k.fall = checks(d.get("terminate_delay", "delay"))
	k.rise = checks(d.get("fork_delay", "delay"))
	name := path.Base(words[0])
	least := t.number(d.get("quorum"), 0, 1, 65535, 1)
	if limit := d.get("quorum_max"); limit != nil { // haldir's tracker has no upper limit
		most := t.number(limit, 0, 0, 65535, 0)
		const count = "n=$(pgrep -cx %s); [ $n -ge %d ] && [ $n -le %d ]"
		k.run("/bin/sh", "-c", fmt.Sprintf(count, shellWord(name), min(least, most), most))
		return
	}
	k.subject = "process = " + quote(name)
	k.command = []string{"pgrep", "-x", name}
	if len(words) > 1 {
		k.options = append(k.options, "arguments = "+quote(strings.Join(words[1:], " ")))
	}
	if least != 1 {
		k.options = append(k.options, "at_least = "+strconv.Itoa(least))
	}
}

// file translates a track_file. keepalived multiplies the number in the file by the weight, but haldir adds the number
// to the priority unchanged. With weight 0, any number other than 0 is a failure. The method returns nil if keepalived
// ignores the tracker.
func (t *translator) file(s, d, use *statement, k *tracker) *tracker {
	name := d.get("file").arg(0)
	at, weight, reverse := t.weight(use, d, 1)
	if t.unweighted(s) && weight != 0 {
		if at != use {
			t.notes.do(use.Place, use.text(), noWeight)
			return nil
		}
		weight = 0
	}
	if weight == 0 {
		k.every = second
		k.fall = 1
		k.rise = 1
		k.run("/bin/sh", "-c", `! grep -qs '[1-9]' "$0"`, name)
		return k
	}
	if weight != 1 || reverse {
		t.notes.do(at.Place, at.text(),
			"haldir adds the number in the file to the priority without a weight: write the product into the file")
	}
	k.subject = "file = " + quote(name)
	k.options = []string{"number = true"}
	return k
}

// mergeTrackers combines the trackers that the same router or group has on each of the nodes. haldir uses the same file
// on all nodes, so a command that differs between nodes becomes a script that selects the command by host name.
func mergeTrackers(tracks [][]*tracker, nodes []string, ns *notes) (all []*tracker) {
	for _, track := range tracks {
		for _, k := range track {
			if find(all, k.id) != nil {
				continue
			}
			commands := make([][]string, len(nodes))
			differ := false
			for i, other := range tracks {
				o := find(other, k.id)
				differ = differ || o == nil || o.subject != k.subject
				if o == nil {
					continue
				}
				commands[i] = o.command
				if o.weight != k.weight || o.every != k.every || o.fall != k.fall {
					ns.differs(o.Place, o.String(), "is different on %s: %s now applies to all nodes", nodes[i], k)
				}
			}
			merged := *k
			switch {
			case differ && k.command != nil && len(k.options) == 0:
				merged.run(byNode(nodes, commands)...)
			case differ:
				ns.differs(k.Place, k.String(), "is not the same on all nodes, and now applies to all")
			}
			all = append(all, &merged)
		}
	}
	return all
}

// byNode returns a shell command that runs each node's own command. On a node without a command, it does nothing and
// succeeds.
func byNode(nodes []string, commands [][]string) []string {
	var cases strings.Builder
	for i, name := range nodes {
		if commands[i] != nil {
			command := strings.Join(slicesx.Map(commands[i], shellWord), " ")
			fmt.Fprintf(&cases, ` %s|%[1]s.*) exec %s "$@";;`, name, command)
		}
	}
	return []string{"/bin/sh", "-c", "case $(uname -n) in" + cases.String() + " esac", "sh"}
}

// shellWord quotes a word for a shell if necessary.
func shellWord(w string) string {
	if w != "" && strings.Trim(w, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._:=@%+,-") == "" {
		return w
	}
	return "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
}

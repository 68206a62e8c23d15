package load

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The defaults of a block with a proxy.
const (
	proxyInterval = 100 * time.Millisecond
	proxyMaxPause = 2 * time.Second
)

const (
	proxyExample = `{ process = "haproxy", ports = [80, 443] }`
	portsLegal   = "a list of TCP ports, as in [80, 443]"
	// maxProxyPorts keeps the names of a dead proxy's trackers within a status message.
	maxProxyPorts = 16
)

var proxyKeys = newSection("[vrrp.proxy]",
	key{
		name:   "ports",
		kind:   custom(portsLegal),
		traits: mandatory,
		sample: "[80, 443]",
		form:   fmt.Sprintf("a list of up to %d TCP ports", maxProxyPorts),
		help: "The ports that clients connect to. The VIP moves if one of them closes, or if the proxy keeps clients " +
			"waiting there and accepts none of them for 3 s. The proxy has to listen on 127.0.0.1 too, or on ::1 " +
			"if the block only has IPv6 VIPs.",
	},
	key{
		name:   "process",
		kind:   custom(processLegal),
		sample: `"haproxy"`,
		help: "The name of the proxy's program, so that haldir notices a crash immediately. Default: none, so " +
			"it takes up to a second to find the ports closed.",
	},
	key{
		name:   "compare",
		kind:   custom("a list of " + compareLegal),
		sample: compareExample,
		form:   fmt.Sprintf("a list of up to %d URLs", maxCompared),
		help: "What each node requests from its own proxy once a minute, to find out whether the backup would give " +
			"the same answers as the master. The requests go to loopback, with the URL's host in the Host header " +
			"and SNI, and its port has to be in `ports`. An empty list turns this off. Default: `/` on ports 80 and 443.",
	},
)

// decodeProxy reads the table "proxy". It returns nil if there is none, or if it has no valid port.
func (l *loader) decodeProxy(t *table) *config.Proxy {
	v, present := t.get("proxy")
	if !present {
		return nil
	}
	if v.node.Kind != syntax.Table {
		v.reportType("a table", proxyExample, "")
		return nil
	}
	c := v.table()
	p := &config.Proxy{}
	c.fill(proxyKeys, p)
	if name := c.processName(); name.good {
		p.Process = name.value
	}
	if p.Ports = c.ports("ports"); len(p.Ports) == 0 {
		return nil
	}
	p.Compare = c.comparedURLs(p.Ports)
	return p
}

// ports reads a list of ports, and returns the valid ones in ascending order.
func (t *table) ports(key string) (all []uint16) {
	v, present := t.get(key)
	number, isNumber := wholeNumber(v.node)
	switch {
	case !present:
	case isNumber:
		v.reportType("a list", portsLegal, fmt.Sprintf("[%d]", number))
	case v.node.Kind != syntax.Array:
		v.reportType("a list", portsLegal, "")
	case len(v.node.Children) == 0:
		v.found.add(v.place, problem{message: "an empty list", legal: portsLegal})
	case len(v.node.Children) > maxProxyPorts:
		v.found.add(v.as(theKey), problem{message: "too many ports", legal: fmt.Sprint("the main ", maxProxyPorts)})
	default:
		for _, element := range v.elements() {
			var port uint16
			prob := integer{1, 65535}.read(element, &port)
			if prob.message == "" && slices.Contains(all, port) {
				prob = problem{message: "this port occurs twice"}
			}
			if t.found.accept(element.place, prob) {
				all = append(all, port)
			}
		}
	}
	slices.Sort(all)
	return all
}

// expandProxies gives each block with a proxy its trackers and defaults. The other blocks in its sync group get the
// defaults too, because a group only moves as quickly and smoothly as all of its members.
func (l *loader) expandProxies() {
	if !slices.ContainsFunc(l.vrrp, func(b *vrrpBlock) bool { return b.Proxy != nil }) {
		return
	}
	groupHasProxy := make(map[*config.SyncGroup]bool)
	groupDrops := make(map[*config.SyncGroup]bool) // a member has keep_if_all_down = false, which affects them all
	for _, b := range l.vrrp {
		if b.Proxy != nil {
			b.addProxyTrackers()
		}
		if group := l.config.GroupOf(b.Name); group != nil {
			groupHasProxy[group] = groupHasProxy[group] || b.Proxy != nil
			groupDrops[group] = groupDrops[group] || (b.has("keep_if_all_down") && !b.KeepIfAllDown)
		}
	}
	for i, b := range l.vrrp {
		if b.Proxy == nil && !groupHasProxy[l.config.GroupOf(b.Name)] {
			continue
		}
		implied := b.setProxyDefaults(&l.config, !groupDrops[l.config.GroupOf(b.Name)])
		if b.Proxy != nil {
			b.Proxy.Implied = implied
		}
		l.config.VRRP[i] = b.VRRP
	}
}

// setProxyDefaults sets what a block leaves open, as far as it fits the rest. It returns those settings as config lines.
func (b *vrrpBlock) setProxyDefaults(c *config.Config, mayKeep bool) (implied []string) {
	implies := func(key, value string, fits bool) bool {
		fits = fits && !b.has(key)
		if fits {
			implied = append(implied, key+" = "+value)
		}
		return fits
	}
	quoted := func(d time.Duration) string { return strconv.Quote(phrase.Duration(d, phrase.Exact)) }
	b.ForProxy = true
	if implies("interval", quoted(proxyInterval), b.Version == 3) {
		b.Interval = proxyInterval
	}
	if implies("linger", quoted(defaultLinger), c.LingerObstacle(b.VRRP) == "") {
		b.Linger, b.LingerDerived = defaultLinger, true
	}
	if implies("max_pause", quoted(proxyMaxPause), b.Linger > proxyMaxPause) {
		b.MaxPause = proxyMaxPause
	}
	weighted := slices.ContainsFunc(c.Trackers(b.VRRP), config.Tracker.ChangesPriority) // a weight works by preemption
	if implies("preempt", "false", !b.has("preempt_delay") && !weighted) {
		b.Preempt = false
	}
	if implies("keep_if_all_down", "true", !c.FollowsLeader(b.VRRP) && mayKeep) {
		b.KeepIfAllDown = true
	}
	return implied
}

// addProxyTrackers adds the trackers that a block's proxy stands for. If the block already tracks the same process or
// port, that tracker takes the place of ours, with its own settings.
func (b *vrrpBlock) addProxyTrackers() {
	p := b.Proxy
	loopback := config.Loopback(b.Six() && !b.HasBothFamilies())
	p.Pages = pagesOf(p, loopback)
	p.Listed = trackers(b.track)
	var all []trackBlock
	adopt := func(ours config.Tracker, same func(trackBlock) bool) *trackBlock {
		tracker := trackBlock{Tracker: ours, head: b.atKey("proxy"), subject: b.atKey("proxy")}
		if i := slices.IndexFunc(b.track, func(t trackBlock) bool { return same(t) && !t.Leader }); i >= 0 {
			tracker = b.track[i]
			tracker.Check = new(*tracker.Check)
			b.track = slices.Delete(b.track, i, i+1)
		}
		tracker.OfProxy = true
		all = append(all, tracker)
		return &all[len(all)-1]
	}
	if p.Process != "" {
		check := &config.Check{
			Type: track.TypeProcess, Options: track.Encode(track.Process{Name: p.Process, AtLeast: 1}),
			Every: time.Second, Timeout: time.Second, Rise: 1, Fall: 1,
		}
		t := adopt(config.Tracker{Kind: config.TrackProcess, Subject: p.Process, Check: check}, func(t trackBlock) bool {
			return t.Kind == config.TrackProcess && t.Subject == p.Process
		})
		var options track.Process
		_ = t.Check.Options.Decode(&options) // we've encoded them ourselves
		options.Loopback, options.Ports = loopback, p.Ports
		t.Check.Options = track.Encode(options)
	}
	for _, port := range p.Ports {
		check := &config.Check{Port: port, Every: 500 * time.Millisecond, EveryDoubt: 200 * time.Millisecond, Rise: 2, Fall: 3}
		ours := config.Tracker{Kind: config.TrackCheck, Subject: fmt.Sprint("port ", port), Check: check, Address: loopback}
		t := adopt(ours, func(t trackBlock) bool {
			return t.Kind == config.TrackCheck && t.OnlyFindsServer() && t.Check.Port == port && t.Address == loopback
		})
		t.Check.Type = track.TypePort
		t.Check.Options = track.Encode(track.Port{Probe: p.IsWeb(port)})
		t.Check.Timeout = max(t.Check.Timeout, track.PortTimeout(t.Check.Fall, t.Check.Every))
	}
	b.track = append(all, b.track...)
	b.VRRP.Track = trackers(b.track)
}

// canonicalProxy returns p in the form that it has in a config.
func canonicalProxy(p *config.Proxy) map[string]any {
	if p == nil {
		return nil
	}
	ports := slicesx.Map(p.Ports, func(port uint16) any { return int(port) })
	table := withoutEmpty(map[string]any{"process": p.Process, "ports": ports})
	if p.Compare != nil { // even an empty list replaces the default
		table["compare"] = canonicalCompare(p.Compare)
	}
	return table
}

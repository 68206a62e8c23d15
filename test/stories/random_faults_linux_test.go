package stories

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// hostFaults are faults of the host and its network that only the random test needs.
var hostFaults = map[string]func(context.Context, *faultyPair, *lab.Node) error{
	"flap":                           flap,
	"restart the network manager of": restartNetworkManager,
	"rename":                         rename,
	"rename back":                    renameBack,
	"filter adverts on":              filterAdverts,
	"stop filtering on":              stopFiltering,
	"start a stranger on":            startStranger,
	"stop the stranger on":           stopStranger,
}

func rename(_ context.Context, _ *faultyPair, n *lab.Node) error {
	return n.Rename("renamed")
}

func renameBack(_ context.Context, _ *faultyPair, n *lab.Node) error {
	return n.Rename(n.Name)
}

// filterAdverts drops the adverts and the messages of other directors.
func filterAdverts(ctx context.Context, _ *faultyPair, n *lab.Node) error {
	const rules = `table inet faults {
	chain input {
		type filter hook input priority 0;
		meta l4proto 112 drop
		udp dport 9513 drop
	}
}`
	_, err := lab.Run(ctx, n.NS, "nft", rules)
	return err
}

func stopFiltering(ctx context.Context, _ *faultyPair, n *lab.Node) error {
	_, err := lab.Run(ctx, n.NS, "nft", "delete table inet faults")
	return err
}

// flapTime is shorter than the time after which a backup takes over.
const flapTime = 100 * time.Millisecond

// flap takes the carrier of a node away for a moment.
func flap(ctx context.Context, _ *faultyPair, n *lab.Node) error {
	return errors.Join(
		n.Cut(),
		syncx.Sleep(ctx, flapTime),
		n.Restore(),
	)
}

// movingRoutes are a route and a rule of the master. A network manager does not know them.
const movingRoutes = `routes = ["default via 192.0.2.1 dev eth0 table 100"]
rules = ["from 192.0.2.100 lookup 100 priority 1000"]
`

// movingRule is the priority of that rule, and routeProtocol marks both.
const (
	movingRule    = 1000
	routeProtocol = "72"
)

// restartNetworkManager does what systemd-networkd does at its start: it removes the routes and rules that it does not
// know, and replaces the addresses of the host. The kernel removes the default route together with them.
func restartNetworkManager(ctx context.Context, p *faultyPair, n *lab.Node) error {
	_, _ = lab.Run(ctx, n.NS, "ip", "route", "flush", "table", "100", "proto", routeProtocol)
	_, _ = lab.Run(ctx, n.NS, "ip", "rule", "flush", "protocol", routeProtocol)
	for _, place := range p.Spec.Layout() {
		if place.Name != n.Name {
			continue
		}
		for _, f := range p.Spec.Families() {
			own := place.Address(f)
			removeErr := n.NS.Change("removing "+own.String()+" from", lab.Interface, func(link netlink.Link) error {
				return n.NS.Links.AddrDel(link, &netlink.Addr{IPNet: lab.IPNet(own)})
			})
			addErr := lab.AddAddress(n.NS, lab.Interface, own)
			if err := errors.Join(removeErr, addErr); err != nil {
				return err
			}
			gateway := lab.Host(place.Network(f), place.Gateway)
			err := lab.AddDefaultRoute(n.NS, gateway)
			if err != nil && !errors.Is(err, unix.EEXIST) {
				return err
			}
		}
	}
	return nil
}

// startStranger starts a director of another pair, which uses the same router_id for other addresses.
func startStranger(_ context.Context, p *faultyPair, n *lab.Node) error {
	var addresses []string
	for _, f := range p.Spec.Families() {
		otherVIP := lab.HostPrefix(f.Segment, lab.HostVIP+100)
		addresses = append(addresses, fmt.Sprintf("%q", otherVIP))
	}
	dir := filepath.Join(n.RunDir(), "stranger")
	conf := filepath.Join(n.RunDir(), "stranger.toml")
	const template = `[[vrrp]]
name = "other"
interface = %q
router_id = %d
priority = { %s = 255 }
interval = "100ms"
addresses = [%s]
`
	text := fmt.Sprintf(template, lab.Interface, lab.RouterID, n.Name, strings.Join(addresses, ", "))
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		return err
	}
	argv := []string{
		haldirBinary(p.t), "run", "--uptime", "1h", "-c", conf,
		"--run-dir", dir, "--state-dir", filepath.Join(dir, "state"),
	}
	var err error
	p.stranger, err = n.NS.Start("the stranger", n.LogPath("stranger"), argv, nil)
	return err
}

func stopStranger(ctx context.Context, p *faultyPair, _ *lab.Node) error {
	return p.stopStranger(ctx)
}

func (p *faultyPair) stopStranger(ctx context.Context) error {
	if !p.stranger.Running() {
		return nil
	}
	if err := p.stranger.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return p.stranger.Wait(ctx)
}

// hung finds the role of a process that a supervisor has replaced because it seemed to hang.
var hung = regexp.MustCompile(`msg="process hangs: replacing it".* role=(\w+) .*`)

// expectNoneKilledInVain checks that only suspended processes were replaced as hanging, even if the machine was busy.
func (p *faultyPair) expectNoneKilledInVain() {
	p.t.Helper()
	for _, n := range p.Nodes(lab.KindDirector) {
		log, err := os.ReadFile(n.LogPath("haldir"))
		p.must(err)
		for _, found := range hung.FindAllSubmatch(log, -1) {
			role := string(found[1])
			if !p.paused[n.Name+" "+role] {
				p.t.Errorf("%s: no step has suspended this process: %s", n.Name, found[0])
			}
		}
	}
}

// wrongFor is how long a director may report a wrong verdict.
const wrongFor = 5 * time.Second

// witness compares the verdict of a director with the results of the client's requests.
type witness struct {
	stalls *stalls
	wrong  string // the current contradiction between the two
	since  time.Time
	found  []string // the contradictions that lasted too long
}

// see records a verdict and the latest ticks of the client, one for each stream. alone is true while all other
// directors are off, and holders is the number of directors that have the address.
func (w *witness) see(now time.Time, v api.PairStatus, ticks []traffic.Tick, alone bool, holders int) {
	served, silent := true, true
	for _, tick := range ticks {
		served = served && answered(tick)
		silent = silent && unanswered(tick)
	}
	reportsOutage := !v.Served && v.State != api.PairCutOff
	wrong := ""
	switch {
	case v.Served && silent:
		wrong = "the client gets no answer"
	case reportsOutage && served:
		wrong = "the client gets all answers"
	case v.State == api.PairOK && alone:
		wrong = "all other nodes are off"
	case v.State == api.PairTwoMasters && holders == 1:
		wrong = "only one director has the address"
	}
	if wrong != w.wrong {
		w.wrong, w.since = wrong, now
	}
	if wrong == "" {
		return
	}
	lasted := now.Sub(w.since) - w.stalls.within(w.since, now)
	if lasted > wrongFor {
		w.found = append(w.found, fmt.Sprintf("%s since %s, but the director reports: %s",
			wrong, w.since.Format(time.TimeOnly), v.Text))
		w.since = now
	}
}

// watch starts to check the verdicts of a director. The returned function ends that, and returns those that were wrong
// for too long.
func (p *faultyPair) watch(n *lab.Node) (stop func() []string) {
	ctx, cancel := context.WithCancel(p.t.Context())
	done := make(chan []string, 1)
	go func() {
		w := witness{stalls: p.stalls}
		const checkEvery = wrongFor / 20
		for syncx.Sleep(ctx, checkEvery) == nil {
			status, err := n.Status(ctx)
			if err != nil || p.isExcused(n) {
				w = witness{stalls: p.stalls, found: w.found} // what follows counts only if it lasts
				continue
			}
			ticks := p.nextTicks(ctx)
			holders := p.countHolders()
			if ctx.Err() == nil {
				w.see(time.Now(), status.Pair, ticks, p.alone.Load(), holders)
			}
		}
		done <- w.found
	}()
	return func() []string {
		cancel()
		return <-done
	}
}

// isExcused reports whether the verdicts of a director may be wrong at present.
func (p *faultyPair) isExcused(n *lab.Node) bool {
	stored, _ := p.excused.Load(n.Name)
	excused, _ := stored.(bool)
	return excused
}

// nextTicks waits for one tick of each UDP stream.
func (p *faultyPair) nextTicks(ctx context.Context) []traffic.Tick {
	var ticks []traffic.Tick
	takeFirst := func(tick traffic.Tick) bool {
		ticks = append(ticks, tick)
		return true
	}
	for _, stream := range p.udpStreams() {
		_ = p.client.Until(ctx, stream, "a result", takeFirst)
	}
	return ticks
}

// countHolders returns the number of directors that have the virtual address.
func (p *faultyPair) countHolders() int {
	holders := 0
	for _, n := range p.Nodes(lab.KindDirector) {
		has, err := holdsAddress(n, p.Spec.VIP())
		if err == nil && has {
			holders++
		}
	}
	return holders
}

package director

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// BenchmarkIdleSecond measures the messages that a master of a thousand virtual routers exchanges with the other
// director in a second without changes.
func BenchmarkIdleSecond(b *testing.B) {
	var text strings.Builder
	const perInterface = 250
	const router = `[[vrrp]]
name = "r%d"
interface = "eth%d"
router_id = %d
priority = { lvs1 = 150, lvs2 = 100 }
interval = "1s"
addresses = ["10.0.%d.%d/16"]
`
	for i := range 1000 {
		network := i / perInterface
		id := i%perInterface + 1
		fmt.Fprintf(&text, router, i, network, id, network, id)
	}
	path := filepath.Join(b.TempDir(), "haldir.toml")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	directors := make(map[string]*Director)
	for node, state := range map[string]vrrp.State{"lvs1": vrrp.Master, "lvs2": vrrp.Backup} {
		c, err := load.Files(path, load.Options{Node: node})
		if err != nil {
			b.Fatal(err)
		}
		d := newIdleDirector(b, c, Options{Peers: &memoryLink{}})
		inForcePath := d.files.run.Path(reload.InForceFile)
		testenv.Must(b, os.WriteFile(inForcePath, nil, 0o600)) // otherwise each tick restores it
		for _, v := range c.VRRP {
			d.roles.byName[v.Name] = desired.Role{
				State:   state,
				Master:  netip.MustParseAddr("192.0.2.1"),
				Since:   time.Now().Add(-time.Hour),
				Decided: true,
			}
			d.splitBrain.Adopt(v.Name, d.roles.byName[v.Name], v.Interval)
		}
		directors[node] = d
	}
	d := directors["lvs1"]
	other := directors["lvs2"]
	now := time.Now()
	d.peerTable.since = now.Add(-time.Hour)
	// The other director repeats its message each second.
	passSecond := func() {
		now = now.Add(time.Second)
		sendPeriodicMessage(other, now)
		sent := other.Peers.(*memoryLink).sent
		for _, page := range sent {
			datagram := peermsg.Datagram{From: netip.MustParseAddr("192.0.2.2"), Interface: "eth0", Payload: page}
			d.handleDatagram(datagram, now)
		}
		d.nextTick = now
		d.reconcile(now)
	}
	for range 10 {
		passSecond()
	}
	events, _ := d.journal.After(0, time.Time{})
	aboutPair := func(e journal.Event) bool { return e.Kind == journal.KindPair }
	if !slices.ContainsFunc(events, aboutPair) {
		b.Fatal("the pair was not judged")
	}
	b.ReportAllocs()
	for b.Loop() {
		passSecond()
	}
}

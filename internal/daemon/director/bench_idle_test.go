package director

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/vrrp"
)

// nowhere discards the messages that it sends.
type nowhere struct{ peer.Link }

func (nowhere) Send([]peer.Path, [][]byte)                 {}
func (nowhere) SendBeacon(peer.Beacon, string, netip.Addr) {}

// BenchmarkIdleSecond measures the messages that a master of a thousand virtual routers exchanges with the other director
// in a second without changes.
func BenchmarkIdleSecond(b *testing.B) {
	var text strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&text, "[[vrrp]]\nname = \"r%d\"\ninterface = \"eth%d\"\nrouter_id = %d\npriority = { lvs1 = 150, lvs2 = 100 }\ninterval = \"1s\"\naddresses = [\"10.0.%d.%d/16\"]\n",
			i, i/250, i%250+1, i/250, i%250+1)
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
		d := stopped(b, c, Options{Peers: nowhere{}})
		for _, v := range c.VRRP {
			d.roles.of[v.Name] = desired.Role{State: state, Master: netip.MustParseAddr("192.0.2.1"), Since: time.Now().Add(-time.Hour), Decided: true}
			d.otherMasterOf(v.Name)
		}
		directors[node] = d
	}
	d, other := directors["lvs1"], directors["lvs2"]
	now := time.Now()
	d.pair.since = now.Add(-time.Hour)
	// The other director repeats its message each second.
	other.sendToPeers(now)
	hear := func() {
		for _, page := range other.peers.datagrams {
			d.handleDatagram(now, peer.Datagram{From: netip.MustParseAddr("192.0.2.2"), Interface: "eth0", Payload: page})
		}
	}
	hear()
	second := func() {
		now = now.Add(time.Second)
		other.sendToPeers(now)
		hear()
		d.exchange(now)
		d.watchPair(now)
	}
	for range 10 {
		second()
	}
	if d.pair.reported == "" {
		b.Fatal("the pair was not judged")
	}
	b.ReportAllocs()
	for b.Loop() {
		second()
	}
}

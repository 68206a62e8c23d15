package vrrp_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// halfDeaf is a host on which ListenEarly fails after its first success. Calls without VRIDs always
// succeed.
type halfDeaf struct {
	*vrrptest.Host
	attempts int
}

func (h *halfDeaf) Open(ifname string) (vrrp.Port, error) {
	p, err := h.Host.Open(ifname)
	return halfDeafPort{p, h}, err
}

type halfDeafPort struct {
	vrrp.Port
	host *halfDeaf
}

func (p halfDeafPort) ListenEarly(vrids vrrp.VRIDs) error {
	if vrids == (vrrp.VRIDs{}) {
		return nil
	}
	p.host.attempts++
	if p.host.attempts > 1 {
		return errors.New("no packet sockets")
	}
	return nil
}

// Without a way to receive packets before the firewall, backups take over as usual.
func TestBackupTakesOverIfItCannotListenBeforeTheFirewall(t *testing.T) {
	inBubble(t, func(w *world) {
		routers := func(priority uint8) []vrrp.RouterConfig {
			slow := config(priority)
			quick := config(priority)
			quick.Name = "quick"
			quick.VRID = slow.VRID + 1
			quick.Interval = vrrp.MinInterval
			return []vrrp.RouterConfig{slow, quick}
		}
		master := w.startNode("master", alpha)
		master.Set(routers(200), nil)
		time.Sleep(5 * time.Second)
		host := &halfDeaf{Host: w.lan.Host("backup", "eth0", beta)}
		backup := vrrp.NewSpeaker(host, ignoreTransition, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- backup.Run(ctx) }()
		backup.Set(routers(100), nil)
		masters := func() int {
			all, err := backup.Status(ctx)
			if err != nil {
				t.Error(err)
			}
			n := 0
			for _, r := range all {
				if r.State == vrrp.Master {
					n++
				}
			}
			return n
		}
		time.Sleep(5 * time.Second)
		if n := masters(); n != 0 {
			t.Errorf("it is master of %d routers next to a master", n)
		}
		master.crash()
		time.Sleep(5 * time.Second)
		if n := masters(); n != 2 || host.attempts < 2 {
			t.Errorf("it is master of %d routers after %d attempts to listen early, want 2 and 2", n, host.attempts)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		w.discardEvents()
	})
}

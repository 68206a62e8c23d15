package stories

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// newAnnouncingPair starts a pair whose master repeats its announcements at an interval.
func newAnnouncingPair(t *testing.T, refresh string) *pair {
	t.Helper()
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Preempt = false
	spec.Lab.Extra = fmt.Sprintf("[vrrp.garp]\nagain   = \"0s\"\nrefresh = %q\n", refresh)
	return newPair(t, spec)
}

// waitAtLeast waits for at least span.
func (p *pair) waitAtLeast(span time.Duration) {
	p.t.Helper()
	begun := time.Now()
	p.awaitTick("udp", span.String()+" to pass", func(traffic.Tick) bool {
		return time.Since(begun) > span
	})
}

// An announcement that became due while the master was suspended would divert traffic from the new
// master.
func TestResumedMasterDoesNotAnnounce(t *testing.T) {
	p := newAnnouncingPair(t, "2s")
	for _, role := range lab.EveryRole {
		_, err := p.d1.Pause(role)
		p.must(err)
	}
	p.awaitState(p.d2, "master")
	p.waitAtLeast(3 * time.Second)
	p.stopARP()
	p.watchARP()
	for _, role := range slices.Backward(lab.EveryRole) { // the supervisor last, because it replaces hanging processes
		_, err := p.d1.Resume(role)
		p.must(err)
	}
	p.awaitState(p.d1, "backup")
	p.awaitHolders(p.d2)
	p.awaitServedBy("d2")
	report := p.stopARP()
	for _, o := range report.Owners {
		if o.Node == "d1" && o.Gratuitous > 0 {
			t.Errorf("d1 announced the address %d times after it had been replaced", o.Gratuitous)
		}
	}
}

// The backup is asked to take over while its director process hangs and cannot add addresses.
func TestHandoverToAHangingBackupKeepsTheService(t *testing.T) {
	p := newPair(t, lab.DefaultSpec(lab.ForwardNone))
	hung, err := p.d2.Pause(supervisor.Director)
	p.must(err)
	result := p.requestFailover(p.d1)
	p.await("the supervisor of d2 to replace the director", func(ctx context.Context) error {
		processes, err := p.d2.Processes()
		if err != nil {
			return err
		}
		pid := processes[supervisor.Director]
		replaced := pid != 0 && pid != hung
		if !replaced {
			return errors.New("it has not yet")
		}
		return nil
	})
	master := p.d1
	if result.Done {
		master = p.d2
	}
	p.awaitState(master, "master")
	p.awaitHolders(master)
	p.awaitServedBy(master.Name)
}

func TestChangedMACAddressIsAnnounced(t *testing.T) {
	p := newAnnouncingPair(t, "1h")
	p.waitAtLeast(2 * time.Second) // until the first announcements are over
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 0x77}
	p.mustDo(p.d1, func() error {
		link, err := netlink.LinkByName(lab.Interface)
		if err != nil {
			return err
		}
		return netlink.LinkSetHardwareAddr(link, mac)
	})
	p.awaitServedBy("d1")
	report := p.stopARP()
	for _, o := range report.Owners {
		if bytes.Equal(o.MAC, mac) && o.Gratuitous > 0 {
			return
		}
	}
	t.Errorf("ARP: %+v, want announcements by %s", report.Owners, mac)
}

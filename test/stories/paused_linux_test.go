package stories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// keepBusy lets the real servers echo a byte of each client, again and again. The result ends that, and checks that no
// connection has broken.
func (k keeping) keepBusy(talks []talk) (stop func()) {
	const pause = 50 * time.Millisecond
	ctx, cancel := context.WithCancel(k.t.Context())
	var all errgroup.Group
	for _, one := range talks {
		all.Go(func() error {
			for syncx.Sleep(ctx, pause) == nil {
				if err := errors.Join(passByte(one.client, one.server), passByte(one.server, one.client)); err != nil {
					return fmt.Errorf("the connection of %s: %w", one.client.LocalAddr(), err)
				}
			}
			return nil
		})
	}
	return func() {
		k.t.Helper()
		cancel()
		k.must(all.Wait())
	}
}

func passByte(from, to net.Conn) error {
	deadline := time.Now().Add(patience)
	if err := errors.Join(from.SetDeadline(deadline), to.SetDeadline(deadline)); err != nil {
		return err
	}
	if _, err := from.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, to, 1)
	return err
}

// interruption is a way in which a master is not heard for a while.
type interruption struct{ begin, end func(*lab.Node) error }

var interruptions = []interruption{
	{begin: (*lab.Node).Silence, end: (*lab.Node).Restore},
	{begin: (*lab.Node).BeginFreeze, end: (*lab.Node).EndFreeze},
	{begin: (*lab.Node).Cut, end: (*lab.Node).Restore},
}

func TestConnectionsThroughIPVSSurvivePauses(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range []string{lab.ForwardDR, lab.ForwardNAT} {
		t.Run(forward, func(t *testing.T) {
			k := newKeeping(t, keepingSetup{forward: forward, linger: "1m", maxPause: 5 * time.Second, service: checked})
			k.startBackup()
			first := k.open()
			for i, pause := range interruptions {
				stop := k.keepBusy(first)
				k.must(pause.begin(k.d1))
				k.awaitState(k.d2, "master")
				meanwhile := k.open()
				stopMeanwhile := k.keepBusy(meanwhile)
				k.must(pause.end(k.d1))
				k.awaitMaster(k.d1)
				stop()
				stopMeanwhile()
				k.push(fmt.Sprint("after pause ", i), slices.Concat(first, meanwhile))
				closeTalks(meanwhile)
				k.awaitFinished(k.d2)
			}
		})
	}
}

func TestMaxPauseLoadsItsKernelModulesAtStartup(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.GuestOnly(t, "unloads kernel modules")
	modules := []string{"nft_dup_netdev", "nft_dup_ipv4", "nft_dup_ipv6"}
	testenv.Await(t, "earlier tests to release the modules", func() bool {
		return exec.Command("/sbin/modprobe", append([]string{"-r", "-a"}, modules...)...).Run() == nil
	})

	newKeeping(t, keepingSetup{forward: lab.ForwardDR, linger: "1m", maxPause: 5 * time.Second})
	for _, module := range modules {
		testenv.Await(t, module+" to be loaded", func() bool {
			state, err := netif.Module(module)
			return err == nil && state == netif.ModuleLoaded
		})
	}
}

// checked gives a service the default check, which a director fails while it is cut off.
const checked = `check = { type = "tcp" }`

func TestConnectionsThroughIPVSSurviveABootBehindABlockingPort(t *testing.T) {
	testenv.IPVS(t)
	const blocked = 10 * time.Second // the announcements of the start are over by then
	for name, setup := range map[string]keepingSetup{
		"linger": {service: checked},
		"sync":   {service: checked + "\nload = \"always\"", sync: true},
	} {
		t.Run(name, func(t *testing.T) {
			setup.forward = lab.ForwardDR
			setup.linger = "1m"
			k := newKeeping(t, setup)
			k.startBackup()
			k.stopDirector(k.d1)
			k.awaitMaster(k.d2)
			busy, idle := k.open(), k.open()
			k.must(k.d1.Silence())
			k.must(k.d1.StartDirector())
			k.awaitState(k.d1, "master")
			k.must(syncx.Sleep(t.Context(), blocked))

			stop := k.keepBusy(busy)
			k.must(k.d1.Restore())
			k.awaitMaster(k.d1)
			stop()
			if setup.sync {
				k.awaitFinished(k.d2)
			}
			k.push("after the port has opened", slices.Concat(busy, idle))
		})
	}
}

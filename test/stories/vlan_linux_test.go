package stories

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

func TestVirtualRouterOnAVLANInterface(t *testing.T) {
	testenv.Long(t)
	director := testenv.NewNetns(t)
	peer := testenv.NewNetns(t)
	director.Connect(t, "eth0", peer)
	var directorErr, peerErr error
	director.Do(t, func() { directorErr = addVLAN("eth0", net.IPv4(192, 0, 2, 1)) })
	peer.Do(t, func() { peerErr = addVLAN("eth0", net.IPv4(192, 0, 2, 2)) })
	err := errors.Join(directorErr, peerErr)
	testenv.Lacks(t, "vlan", err)
	if err != nil {
		t.Fatal(err)
	}

	folder := t.TempDir()
	config := filepath.Join(folder, "haldir.toml")
	const text = `[[vrrp]]
name = "edge"
interface = "eth0.10"
router_id = 51
interval = "100ms"
addresses = ["192.0.2.100/24"]
`
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var output bytes.Buffer
	cmd := exec.Command(haldirBinary(t), "run", "--uptime", "1h", "-c", config,
		"--run-dir", filepath.Join(folder, "run"), "--state-dir", folder)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = patience
	director.Do(t, func() { err = cmd.Start() })
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		signalErr := cmd.Process.Signal(os.Interrupt)
		waitErr := cmd.Wait()
		err := errors.Join(signalErr, waitErr)
		if err != nil || t.Failed() {
			t.Errorf("haldir: %v: %s", err, output.String())
		}
	}()

	awaitRouter := func(state vrrpstate.State, reason string) {
		t.Helper()
		client := api.NewClient(filepath.Join(folder, "run", api.SocketName))
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var last api.Status
		for {
			if s, err := client.Status(ctx); err == nil {
				last = s
			}
			hasState := len(last.Routers) == 1 && last.Routers[0].State == state
			if hasState && last.Routers[0].Reason == reason {
				return
			}
			select {
			case <-ctx.Done():
				t.Fatalf("the router does not become %s because of %q: %+v", state, reason, last.Routers)
			case <-time.After(20 * time.Millisecond): // ask again
			}
		}
	}
	awaitRouter("master", "master silent")
	peer.Do(t, func() {
		_, found, err := arp.Reach(t.Context(), "eth0.10", netip.MustParseAddr("192.0.2.100"), patience)
		if err != nil || !found {
			t.Errorf("no answer for the address in the VLAN: %v", err)
		}
		eth0, err := netlink.LinkByName("eth0")
		if err == nil {
			err = netlink.LinkSetDown(eth0)
		}
		if err != nil {
			t.Error(err)
		}
	})
	awaitRouter("init", "link down")
}

// addVLAN sets an interface up, and adds an interface for VLAN 10 with an address.
func addVLAN(name string, address net.IP) error {
	below, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name + ".10"
	attrs.ParentIndex = below.Attrs().Index
	vlan := &netlink.Vlan{LinkAttrs: attrs, VlanId: 10}
	if err := netlink.LinkSetUp(below); err != nil {
		return err
	}
	if err := netlink.LinkAdd(vlan); err != nil {
		return err
	}
	prefix := &net.IPNet{IP: address, Mask: net.CIDRMask(24, 32)}
	if err := netlink.AddrAdd(vlan, &netlink.Addr{IPNet: prefix}); err != nil {
		return err
	}
	return netlink.LinkSetUp(vlan)
}

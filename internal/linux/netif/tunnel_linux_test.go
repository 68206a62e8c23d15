package netif

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// One of the next two tests runs, depending on the kernel.

func TestKernelWithoutTunnelsIsReported(t *testing.T) {
	testenv.Root(t)
	if hasIPIP(t) {
		t.Skip("applies only to a kernel without ipip")
	}
	err := realServer.EnsureTunnel(t.Context(), "tunl0", 0)
	var unsupported *UnsupportedError
	isUnsupported := errors.As(err, &unsupported) && errors.Is(err, errors.ErrUnsupported)
	if !isUnsupported || !strings.Contains(err.Error(), "modprobe ipip") {
		t.Errorf("error %v, want an UnsupportedError with the remedy", err)
	}
	before, err := realServer.ReadTunnel(t.Context(), "tunl0")
	if err != nil || before != (Tunnel{Name: "tunl0"}) {
		t.Errorf("tunnel %+v, %v, want none", before, err)
	}
	must(t, realServer.RestoreTunnel(t.Context(), before))
}

func TestKernelTunnelIsSetUpAndRestored(t *testing.T) {
	needIPIP(t)
	kinds := map[string]string{
		"tunl0":   "ipip",
		"sit0":    "sit",
		"ip6tnl0": "ip6tnl",
		"gre0":    "gre",
		"ip6gre0": "ip6gre",
	}
	for device, kind := range kinds {
		t.Run(device, func(t *testing.T) {
			read := func() Tunnel {
				t.Helper()
				tunnel, err := realServer.ReadTunnel(t.Context(), device)
				must(t, err)
				return tunnel
			}
			// The first call adds the device if necessary.
			before := read()
			if before.Up {
				t.Fatal("it is up in a new namespace")
			}
			must(t, realServer.EnsureTunnel(t.Context(), device, 0))
			must(t, realServer.RestoreTunnel(t.Context(), before))
			before = read()
			if before.Up || !before.Exists || before.MTU < 1280 {
				t.Fatalf("%+v, want a device that is down", before)
			}
			hasInnerProtocol := before.Inside != 0
			wantInnerProtocol := device == "ip6tnl0"
			if hasInnerProtocol != wantInnerProtocol {
				t.Fatalf("%+v, want an inner protocol: %v", before, wantInnerProtocol)
			}
			for _, mtu := range []int{1400, 1400, 0} {
				must(t, realServer.EnsureTunnel(t.Context(), device, mtu))
				link, err := netlink.LinkByName(device)
				must(t, err)
				const want = unix.IFF_UP | unix.IFF_NOARP
				flags := link.Attrs().RawFlags
				upWithoutARP := flags&want == want
				if !upWithoutARP || link.Type() != kind || link.Attrs().MTU != 1400 {
					t.Errorf("type %s, flags %#x, MTU %d, want %s, up, noarp, 1400", link.Type(), flags, link.Attrs().MTU, kind)
				}
				if now := read(); now.Inside != 0 {
					t.Errorf("%+v, want a tunnel for both IPv4 and IPv6", now)
				}
			}
			vips := []Address{address(device, "192.0.2.9/32")}
			if device != "tunl0" {
				vips = append(vips, address(device, "2001:db8::9/128"))
			}
			must(t, WriteSysctl("net/ipv6/conf/"+device+"/disable_ipv6", "0"))
			mustApply(t, vips...)
			link, err := netlink.LinkByName(device)
			must(t, err)
			held := kernelAddresses(t, link)
			for _, vip := range vips {
				got, there := held[vip.Prefix.String()]
				wrongScope := vip.Prefix.Addr().Is4() && got.Scope != unix.RT_SCOPE_HOST
				if !there || wrongScope {
					t.Errorf("%s: there %v, scope %d on a tunnel, want %d", vip, there, got.Scope, unix.RT_SCOPE_HOST)
				}
			}
			list, err := NewAddresses().Read(t.Context())
			must(t, err)
			for _, p := range list {
				addedByKernel := p.Interface == device && !p.Ours
				if addedByKernel && !ByKernel(p.Address) {
					t.Errorf("the kernel added %s, but ByKernel reports false", p.Address)
				}
			}
			mustApply(t)
			must(t, realServer.RestoreTunnel(t.Context(), before, 1400))
			if after := read(); after != before {
				t.Errorf("tunnel %+v, want %+v", after, before)
			}
			// Keep an MTU of another program.
			must(t, realServer.EnsureTunnel(t.Context(), device, 1300))
			must(t, realServer.RestoreTunnel(t.Context(), before, 1400))
			if after := read(); after.MTU != 1300 {
				t.Errorf("tunnel %+v, want the MTU that another program set", after)
			}
		})
	}
}

func TestKernelReceivesGUE(t *testing.T) {
	needIPIP(t)
	testenv.GUE(t)
	for _, port := range []netip.AddrPort{GUEPort(6080, forIPv4), GUEPort(6080, forIPv6)} {
		must(t, realServer.AddGUEPort(t.Context(), port))
		got, err := realServer.GUEPorts(t.Context())
		if err != nil || !slices.Equal(got, []netip.AddrPort{port}) {
			t.Errorf("GUE is received at %v, %v, want %s", got, err, port)
		}
		must(t, realServer.RemoveGUEPort(t.Context(), port))
	}
	got, err := realServer.GUEPorts(t.Context())
	if err != nil || len(got) != 0 {
		t.Errorf("GUE is received at %v, %v after it was removed", got, err)
	}
}

func TestKernelDeviceOfWrongTypeIsRejected(t *testing.T) {
	link, _ := newVeth(t, "tunl7", "tunl7p")
	err := realServer.EnsureTunnel(t.Context(), "tunl7", 0)
	if err == nil || !strings.Contains(err.Error(), `setting up tunnel device tunl7: its type is "veth", not "ipip"`) {
		t.Errorf("error %v, want the type named", err)
	}
	must(t, realServer.RestoreTunnel(t.Context(), Tunnel{Name: "tunl7"}))
	if _, err := netlink.LinkByIndex(link.Attrs().Index); err != nil {
		t.Errorf("a device that is no tunnel was removed: %v", err)
	}
}

// needIPIP skips the test on a kernel without tunnels.
func needIPIP(t *testing.T) {
	t.Helper()
	testenv.Root(t)
	testenv.Kernel(t, "ipvs", "ipip", hasIPIP(t))
}

func hasIPIP(t *testing.T) bool {
	t.Helper()
	probe := &netlink.Iptun{Name: "tunl0"}
	err := netlink.LinkAdd(probe)
	return err == nil || errors.Is(err, unix.EEXIST)
}

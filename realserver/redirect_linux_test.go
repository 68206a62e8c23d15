package realserver

import (
	"io"
	"net"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// routeVIPViaServer makes the asker send packets for the VIP to the MAC of the real server, like a director
// with DR.
func routeVIPViaServer(t *testing.T, far *testenv.Netns) {
	t.Helper()
	var err error
	far.Do(t, func() {
		dst := &net.IPNet{IP: vip.AsSlice(), Mask: net.CIDRMask(32, 32)}
		err = netlink.RouteAdd(&netlink.Route{Dst: dst, Gw: serverAddr.AsSlice()})
	})
	if err != nil {
		t.Fatal(err)
	}
}

// serve answers each connection to an address of this host with a name.
func serve(t *testing.T, at, name string) {
	t.Helper()
	listener, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, name)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
}

// ask connects from the asker and returns what answers.
func ask(t *testing.T, far *testenv.Netns, at string) (string, error) {
	t.Helper()
	var conn net.Conn
	var err error
	far.Do(t, func() { conn, err = net.DialTimeout("tcp", at, testenv.Patience) })
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	text, err := io.ReadAll(conn)
	return string(text), err
}

func TestKernelRedirectServesWithoutVIP(t *testing.T) {
	far := segment(t)
	r, state := runnerOnHost(t,
		redirected("web", "192.0.2.100:80", "192.0.2.11", 8080),
		redirected("tls", "192.0.2.100:443", "192.0.2.11", samePort))
	sysctls := confSysctls(t)
	before := addresses(t)
	routeVIPViaServer(t, far)
	serve(t, "192.0.2.11:8080", "mapped")
	serve(t, "0.0.0.0:443", "same port")
	asker := startARPAsker(t, far, vip, serverAddr)
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	expectAllOK(t, r, state)
	replies := map[string]string{"192.0.2.100:80": "mapped", "192.0.2.100:443": "same port"}
	for at, want := range replies {
		if got, err := ask(t, far, at); got != want || err != nil {
			t.Errorf("%s answers %q, %v; want %q", at, got, err, want)
		}
	}
	asker.expectSilence("after requests")
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls (-before +after):\n%s", d)
	}

	// While a director on this host is the master, the VIP is on the interface, and IPVS must get
	// the packets without a redirect.
	holdAsDirector(t, "192.0.2.100/24")
	serve(t, "192.0.2.100:80", "the master")
	if got, err := ask(t, far, "192.0.2.100:80"); got != "the master" || err != nil {
		t.Errorf("a master answers %q, %v; want what listens at its VIP", got, err)
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	got, err := new(netif.RealServer).ReadRedirects(t.Context())
	if got.Present || err != nil {
		t.Errorf("after remove: %+v, %v", got, err)
	}
}

func TestKernelSwitchesBetweenRedirectAndVIP(t *testing.T) {
	far := segment(t)
	r, redirect := runnerOnHost(t, redirected("web", "192.0.2.100:80", "192.0.2.11", samePort))
	_, held := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	sysctls := confSysctls(t)
	before := addresses(t)
	routeVIPViaServer(t, far)
	serve(t, "0.0.0.0:80", "web")
	asker := startARPAsker(t, far, vip, serverAddr)
	// Another service may need the same VIP on this host.
	_, both := runnerOnHost(t,
		redirected("web", "192.0.2.100:80", "192.0.2.11", samePort),
		service("tls", "dr", "192.0.2.100:443", "192.0.2.11"))
	for _, state := range []State{redirect, held, redirect, both, held} {
		if err := r.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		expectAllOK(t, r, state)
		got, err := ask(t, far, "192.0.2.100:80")
		if got != "web" || err != nil {
			t.Errorf("with %+v it answers %q, %v", state, got, err)
		}
		asker.expectSilence("after a change")
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls (-before +after):\n%s", d)
	}
}

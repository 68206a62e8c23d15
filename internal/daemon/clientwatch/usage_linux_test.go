package clientwatch

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyOtherHostsAtTheVirtualAddressUseAPort(t *testing.T) {
	testenv.Root(t)
	testenv.HostOnly(t)
	node, client := testenv.NewNetns(t), testenv.NewNetns(t)
	node.Connect(t, "eth0", client)
	client.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.50/24")) })
	node.Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		testenv.Must(t, testenv.SetUp("eth0", "192.0.2.1/24", "192.0.2.100/24"))
		for _, port := range []string{":5432", ":8404", ":9100"} {
			listener, err := net.Listen("tcp", port)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = listener.Close() })
		}
	})
	sources := map[string]*testenv.Netns{"192.0.2.100:5432": client, "192.0.2.1:9100": client, "192.0.2.100:8404": node}
	for to, from := range sources {
		from.Do(t, func() {
			conn, err := net.DialTimeout("tcp", to, testenv.Patience)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = conn.Close() })
		})
	}

	c, _ := tracking("tcp", "", 8404)
	c.Services = nil
	var used []string
	testenv.Await(t, "a used port", func() bool {
		node.Do(t, func() { used = new(Inspector).Inspect(t.Context(), time.Now(), c).Ports["edge"].Used })
		return len(used) > 0
	})
	if !slices.Equal(used, []string{"5432/tcp"}) {
		t.Errorf("the used ports are %q, want only 5432/tcp", used)
	}
}

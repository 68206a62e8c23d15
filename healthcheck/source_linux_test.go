package healthcheck

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestChecksComeFromTheirSource(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.1")
	addOwnAddress(t, own)
	from := make(chan netip.Addr, 1)
	server := listen(t, func(conn *net.TCPConn) {
		client := conn.RemoteAddr().(*net.TCPAddr).AddrPort()
		from <- client.Addr()
		_, _ = conn.Write([]byte("+PONG\r\n"))
		awaitClose(conn)
		_ = conn.Close()
	})
	check := func(kind, source string) Result {
		t.Helper()
		target := Target{
			ID:      "a",
			Type:    kind,
			Address: server,
			Source:  source,
			Every:   time.Second,
			Timeout: 5 * time.Second,
			Rise:    1,
			Fall:    1,
		}
		check, err := checkerCache{}.prepare(target)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := timeoutContext(t, target.Timeout)
		defer cancel()
		return check(ctx, time.Now(), target)
	}
	seenBySource := map[string]string{
		"":          "127.0.0.1",
		"192.0.2.1": "192.0.2.1",
		"lo":        "127.0.0.1",
	}
	for source, want := range seenBySource {
		if r := check("redis", source); r.Outcome != Pass {
			t.Errorf("from %q: %+v", source, r)
		} else if got := <-from; got.String() != want {
			t.Errorf("from %q: the server sees %s, want %s", source, got, want)
		}
		for _, kind := range []string{"tcp", "ping"} {
			if r := check(kind, source); r.Outcome != Pass {
				t.Errorf("%s from %q: %+v", kind, source, r)
			}
		}
	}
	// A missing interface or address of this host says nothing about the server.
	for _, kind := range []string{"redis", "tcp", "ping"} {
		for _, source := range []string{"nothere", "192.0.2.9"} {
			if r := check(kind, source); r.Outcome != Inconclusive {
				t.Errorf("%s from %q: %+v, want one that could not be made", kind, source, r)
			}
		}
	}
}

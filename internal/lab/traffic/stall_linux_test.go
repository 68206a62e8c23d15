package traffic

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestDelayedResponderLosesNothing(t *testing.T) {
	testenv.Root(t)
	server, err := listenUDP(ServerConfig{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	bound, err := unix.Getsockname(int(server.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	port := bound.(*unix.SockaddrInet4).Port
	client, err := net.Dial("udp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	const want = 2000
	for range want {
		if _, err := client.Write([]byte(request)); err != nil {
			t.Fatal(err)
		}
	}
	got := 0
	buffer := make([]byte, 100)
	for {
		_, _, err := unix.Recvfrom(int(server.Fd()), buffer, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		got++
	}
	if got != want {
		t.Errorf("%d of %d requests are left after a stall, want all", got, want)
	}
}

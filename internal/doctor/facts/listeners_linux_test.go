package facts

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestListeningSocketsAreThoseOfProc(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		for _, address := range []string{"127.0.0.1:80", ":443"} {
			listener, err := net.Listen("tcp", address)
			testenv.Must(t, err)
			defer listener.Close()
		}
		client, err := net.Dial("tcp", "127.0.0.1:80")
		testenv.Must(t, err)
		defer client.Close()

		got, err := listeningTCP()
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) {
			t.Log("this kernel lacks tcp_diag:", err)
			got, err = waitingSockets("tcp")
		}
		testenv.Must(t, err)
		want, err := socketsInProc("tcp")
		if err != nil || len(want) != 2 || !slices.Equal(got, want) {
			t.Errorf("the sockets are %v, and in /proc %v, %v; want the same two", got, want, err)
		}
	})
}

func TestListenersStayUnknownAfterAnError(t *testing.T) {
	const unreadable = "stat" // a folder in /proc/net, and no table of sockets
	var h Host
	err := h.readListeners("tcp", unreadable)
	if !errors.Is(err, syscall.EISDIR) {
		t.Errorf("error %v, want that of reading a folder", err)
	}
	if h.Listeners != nil {
		t.Errorf("listeners %v, want nil for unknown", h.Listeners)
	}
}

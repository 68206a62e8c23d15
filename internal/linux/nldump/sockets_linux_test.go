package nldump_test

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestTCPSocketsAreSelectedByState(t *testing.T) {
	describe := func(s nldump.Socket) (string, bool) {
		return fmt.Sprintf("%v %v, open %v", s.Local, s.Remote, s.Inode != 0), true
	}
	tests := map[nldump.TCPStates][]string{
		nldump.Listening: {"[::]:80 [::]:0, open true"},
		nldump.Connected: {
			"127.0.0.2:5000 127.0.0.1:80, open true",
			"127.0.0.1:80 127.0.0.2:5000, open false", // an IPv6 socket that no program has accepted yet
		},
	}
	testenv.NewNetns(t).Do(t, func() {
		listener, err := net.Listen("tcp", ":80")
		testenv.Must(t, err)
		defer listener.Close()
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 5000}}
		client, err := dialer.Dial("tcp", "127.0.0.1:80")
		testenv.Must(t, err)
		defer client.Close()

		for states, want := range tests {
			got, err := nldump.TCPSockets(t.Context(), states, describe)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("TCPSockets(%#x) = %q, %v; want %q", states, got, err, want)
			}
		}
	})
}

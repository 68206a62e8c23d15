package tcpconn

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestListenersOfTwoUsersHaveDifferentOwners(t *testing.T) {
	testenv.Root(t)
	const nobody = 65534
	testenv.NewNetns(t).Do(t, func() {
		for address, user := range map[string]int{":80": 0, ":443": 0, ":3000": nobody} {
			l, err := net.Listen("tcp", address)
			testenv.Must(t, err)
			defer l.Close()
			raw, err := l.(*net.TCPListener).SyscallConn()
			testenv.Must(t, err)
			testenv.Must(t, raw.Control(func(fd uintptr) { err = unix.Fchown(int(fd), user, -1) }))
			testenv.Must(t, err)
		}
		owners, err := Owners(t.Context())
		testenv.Must(t, err)
		web, tls, other := owners[Listener{Port: 80}], owners[Listener{Port: 443}], owners[Listener{Port: 3000}]
		if web != tls || web.User != 0 || other.User != nobody {
			t.Errorf("owners: %+v; want root for 80 and 443, and nobody for 3000", owners)
		}
	})
}

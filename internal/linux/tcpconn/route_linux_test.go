package tcpconn

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyAMissingRouteToThePeerCounts(t *testing.T) {
	host := testenv.NewNetns(t)
	setUp := exec.Command(testenv.Tool(t, "ip"), "-batch", "-")
	setUp.Stdin = strings.NewReader(`route add local 192.0.2.100 dev lo
route add local 2001:db8::100 dev lo
route add 10.1.0.0/16 dev lo
route add unreachable 10.2.0.0/16
route add 10.3.0.0/16 dev lo table 7
rule add from 192.0.2.100 table 7
`)
	var err error
	host.Do(t, func() { err = setUp.Run() })
	testenv.Must(t, err)

	tests := []struct {
		name, local, remote string
		want                bool
	}{
		{"route", "192.0.2.100:80", "10.1.0.1:1", false},
		{"banned client", "192.0.2.100:80", "10.2.0.1:1", false},
		{"route only for this source", "192.0.2.100:80", "10.3.0.1:1", false},
		{"source that the host lacks", "192.0.2.101:80", "10.1.0.1:1", false},
		{"no route", "192.0.2.100:80", "10.4.0.1:1", true},
		{"no route over IPv6", "[2001:db8::100]:80", "[2001:db8::9]:1", true},
	}
	for _, test := range tests {
		c := Connection{Local: netip.MustParseAddrPort(test.local), Remote: netip.MustParseAddrPort(test.remote)}
		var got bool
		host.Do(t, func() { got = LacksRoute(c) })
		if got != test.want {
			t.Errorf("%s: LacksRoute is %t, want %t", test.name, got, test.want)
		}
	}
}

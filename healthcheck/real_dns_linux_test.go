package healthcheck

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestDNSAgainstUnbound(t *testing.T) {
	address := startUnbound(t)
	for _, tcp := range []bool{false, true} {
		spec := DNS{Name: "www.haldir.example", Record: "A", Expect: []string{"192.0.2.7"}, TCP: tcp}
		expect(t, spec, address, Pass, ReasonAnswered, "")
		spec.Expect = []string{"192.0.2.8"}
		expect(t, spec, address, Fail, ReasonUnexpected, "192.0.2.7")
		expect(t, DNS{Name: "no.haldir.example", TCP: tcp}, address, Fail, ReasonUnexpected, "NXDOMAIN")
	}
}

// The answer is too long for a datagram.
func TestDNSRepeatsTruncatedQueryOverTCP(t *testing.T) {
	address := startUnbound(t)
	last := "7" + strings.Repeat("x", 100)
	present := DNS{Name: "long.haldir.example", Record: "TXT", Expect: []string{last}}
	expect(t, present, address, Pass, ReasonAnswered, "")
	absent := DNS{Name: "long.haldir.example", Record: "TXT", Expect: []string{"8"}}
	expect(t, absent, address, Fail, ReasonUnexpected, "8 is not among")
	// If TCP is refused, the truncated answer still counts.
	udp := serveUDP(t, func(query []byte) [][]byte {
		query[2] |= 0x82 // a truncated answer
		return [][]byte{query}
	})
	anyText := DNS{Name: "long.haldir.example", Record: "TXT"}
	expect(t, anyText, udp, Pass, ReasonAnswered, "the query over TCP failed: connection refused")
}

func startUnbound(t *testing.T) netip.AddrPort {
	address := freePort(t)
	long := ""
	for i := range 8 {
		long += fmt.Sprintf("  local-data: 'long.haldir.example. TXT \"%d%s\"'\n", i, strings.Repeat("x", 100))
	}
	config := writeFile(t, "unbound.conf", `server:
  interface: 127.0.0.1@`+portOf(address)+`
  do-daemonize: no
  use-syslog: no
  username: ""
  chroot: ""
  directory: "`+t.TempDir()+`"
  pidfile: ""
  do-not-query-localhost: no
  module-config: "iterator"
  local-zone: "haldir.example." static
  local-data: "www.haldir.example. A 192.0.2.7"
`+long+`remote-control:
  control-enable: no
`)
	serve(t, address, "unbound", "-d", "-c", config)
	return address
}

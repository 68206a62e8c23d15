package examples

import (
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestActiveActivePairServesOnBothNodes(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "haproxy", "haproxy")
	const proxy = `frontend web
	mode http
	bind *:80
	http-request return status 200 content-type text/plain string "%s answers"
`
	s := newSite(t)
	s.host("client").plug("eth0", "lan", "192.0.2.7/24")
	for name, address := range map[string]string{"web1": "192.0.2.2/24", "web2": "192.0.2.3/24"} {
		h := s.server(name).plug("eth0", "lan", address)
		h.Write("/etc/haproxy/haproxy.cfg", fmt.Sprintf(proxy, name), 0o644)
		h.run("systemctl start haproxy")
	}
	s.follow("docs/active-active.md")
}

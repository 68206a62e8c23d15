package load

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningOfASourceThatAServerCannotAnswer(t *testing.T) {
	const file = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
routes = [%s]
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = %q
real = [{ address = %q }]
`
	const all, remedy = `"default via 192.0.2.1 src 192.0.2.100"`, `"198.51.100.11/32 via 192.0.2.1"`
	tests := []struct{ routes, forward, server, want string }{
		{all, "tun", "198.51.100.11", remedy},
		{all + ", " + remedy, "tun", "198.51.100.11", ""},
		{all, "tun", "192.0.2.11", ""},
		{all, "dr", "10.1.0.11", ""},
		{all, "snat", "198.51.100.11", ""},
		{`"192.0.2.0/24 dev eth0 src 192.0.2.100"`, "dr", "192.0.2.11", `"192.0.2.11/32 dev eth0"`},
		{`"10.1.0.0/24 dev eth1 src 192.0.2.100"`, "dr", "10.1.0.11", `"10.1.0.11/32 dev eth1"`},
		{`"192.0.2.11 dev eth0 src 192.0.2.100"`, "dr", "192.0.2.11", "remove src"},
	}
	for _, test := range tests {
		c := loadText(t, fmt.Sprintf(file, test.routes, test.forward, test.server), Options{Node: "lvs1"})
		_, got, _ := strings.Cut(fmt.Sprint(c.Warnings), "its checks fail")
		if !matchesMessage(got, test.want) {
			t.Errorf("%+v: warnings %v", test, c.Warnings)
		}
	}
}

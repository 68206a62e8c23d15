package load

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const lingerBlock = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
`

func TestLingerIsRefusedWhereItCannotWork(t *testing.T) {
	const linger = "linger = \"10s\"\n"
	tests := map[string]string{
		`linger = "-1s"`:                     "1m",
		`linger = "61s"`:                     "1m",
		linger + `units = ["wg.service"]`:    "its units run only on the master",
		linger + `move.take = ["/bin/true"]`: "a cloud delivers packets",
		linger + `track = [{ check = { port = 8008 }, leader = true }]`: "no longer the leader",
	}
	for keys, want := range tests {
		_, err := tryLoadText(t, lingerBlock+keys, testHost())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want an error with %q", keys, err, want)
		}
	}
}

func TestLingerThatMightNotWorkCausesWarning(t *testing.T) {
	tests := map[string]string{
		`peers = ["192.0.2.1", "192.0.2.2"]`:                    "one Ethernet segment",
		`rules = ["from 192.0.2.100 lookup 100 priority 1000"]`: "leave with the addresses",
	}
	for keys, want := range tests {
		c := loadText(t, lingerBlock+"linger = \"10s\"\n"+keys, testHost())
		if c.VRRP[0].Linger != 10*time.Second || !strings.Contains(c.Warnings.Error(), want) {
			t.Errorf("%s: linger %v, warnings: %v", keys, c.VRRP[0].Linger, c.Warnings)
		}
	}
}

func TestServiceThatCannotLingerCausesWarning(t *testing.T) {
	const service = "linger = \"10s\"\n[[service]]\nname = \"web\"\nlisten = [\"192.0.2.100:80\"]\nforward = \"dr\"\n"
	const remote = "real = [{ address = \"192.0.2.11\" }]\n"
	const stateless = "[[service]]\nname = \"other\"\nlisten = [\"192.0.2.100:81\"]\nforward = \"dr\"\nstateless = true\n"
	tests := map[string]string{
		remote:                               "",
		remote + `sorry = "local"`:           "it has a local server",
		remote + stateless + remote:          "a stateless service",
		`real = [{ address = "192.0.2.1" }]`: "this node is also a real server",
	}
	for keys, want := range tests {
		opt := twoNetworks()
		opt.RequireDirector = true
		warnings := fmt.Sprint(loadText(t, lingerBlock+service+keys, opt).Warnings)
		warns := strings.Contains(warnings, "despite linger: "+want)
		if warns != (want != "") {
			t.Errorf("%s: the warnings are %q, want %q", keys, warnings, want)
		}
	}
}

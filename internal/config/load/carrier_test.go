package load

import (
	"fmt"
	"strings"
	"testing"
)

// routerOn returns a [[vrrp]] block. The argument addresses is the content of a TOML list.
func routerOn(ifname, addresses string) string {
	const block = `[[vrrp]]
name = "edge"
interface = %q
router_id = 51
addresses = [%s]
`
	return fmt.Sprintf(block, ifname, addresses)
}

// A direct cable between the nodes loses its carrier when the other node is switched off. Just then this node
// must take over.
func TestSeparateElectionInterfaceCausesWarning(t *testing.T) {
	text := func(addresses, key string) string {
		return routerOn("eth10", addresses) + key
	}
	const elsewhere = `"192.0.2.100/24 dev eth0"`
	const warning = "none of the addresses is on this interface"
	tests := []struct {
		name, text     string
		warned         bool
		withoutCarrier bool
	}{
		{name: "elsewhere", text: text(elsewhere, ""), warned: true},
		{name: "a cable", text: text(elsewhere, "without_carrier = true"), withoutCarrier: true},
		{name: "a switch", text: text(elsewhere, "without_carrier = false")},
		{name: "one of them here", text: text(elsewhere+`, "10.0.0.100/24"`, "")},
	}
	for _, test := range tests {
		c := loadText(t, test.text, testHost())
		if got := strings.Contains(c.Warnings.Error(), warning); got != test.warned {
			t.Errorf("%s: warned %v, want %v: %v", test.name, got, test.warned, c.Warnings)
		}
		if got := c.Routers()[0].WithoutCarrier; got != test.withoutCarrier {
			t.Errorf("%s: WithoutCarrier = %v", test.name, got)
		}
	}
}

func TestAnInterfaceMayBeGivenByAnotherOfItsNames(t *testing.T) {
	host := testHost()
	host.KernelName = func(name string) string { return strings.Replace(name, "enp2s0", "eth0", 1) }
	text := routerOn("enp2s0", `"192.0.2.100/24"`)
	c := loadText(t, text, host)
	if c.VRRP[0].Interface != "eth0" || !strings.Contains(canonicalText(c), `interface = "enp2s0"`) {
		t.Errorf("interface %q, want eth0, and the other name in:\n%s", c.VRRP[0].Interface, canonicalText(c))
	}
	withDev := routerOn("enp2s0", `"192.0.2.100/24 dev enp2s0"`)
	_, err := tryLoadText(t, withDev, host)
	if err == nil || !strings.Contains(err.Error(), `enp2s0 is an alternative name`) {
		t.Errorf("with dev: %v", err)
	}
}

// Only real servers have virtual addresses on the loopback interface.
func TestAddressOnLoopbackCausesWarning(t *testing.T) {
	host := testHost()
	host.Interfaces = func() ([]string, error) { return []string{"lo", "eth0"}, nil }
	for ifname, warned := range map[string]bool{"lo": true, "eth0": false} {
		text := routerOn(ifname, `"192.0.2.100/32"`)
		c := loadText(t, text, host)
		got := strings.Contains(c.Warnings.Error(), "directors cannot have a virtual address on lo")
		if got != warned {
			t.Errorf("%s: warned %v: %v", ifname, got, c.Warnings)
		}
	}
}

func TestNATPairThatCannotNoticeTheLossOfItsInnerNetworkCausesWarning(t *testing.T) {
	tests := map[string]bool{
		``:                                    true,
		`track = [{ check = { port = 22 } }]`: true,
		`track = [{ interface = "eth1" }]`:    false,
		`also = ["172.31.0.1/24 dev eth1"]`:   false,
	}
	const service = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "nat"
[[service.real]]
address = "172.31.0.11"
`
	for keys, want := range tests {
		c := loadText(t, minimal+keys+service, testHost())
		got := strings.Contains(c.Warnings.Error(), "if the master loses that network, it stays master")
		if got != want {
			t.Errorf("%s: warned %v, want %v: %v", keys, got, want, c.Warnings)
		}
	}
}

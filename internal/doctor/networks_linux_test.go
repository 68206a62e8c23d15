package doctor

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	configload "github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestFaultsOfNetworksAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, networkFaults)
}

// withInnerNetwork gives a host a second network, and the warnings about its configuration with one text replaced.
func withInnerNetwork(text, replacement string) func(*ward) {
	return func(w *ward) {
		w.addCable("eth1", "10.1.0.2/24")
		changed := config.Text{Name: "haldir.toml", Text: strings.Replace(w.cfg.Texts[0].Text, text, replacement, 1)}
		options := configload.Options{Node: "d1", Addresses: configload.HostAddresses}
		w.do(func() error {
			cfg, err := configload.Texts([]config.Text{changed}, options)
			if err == nil {
				w.warnings = cfg.Warnings
			}
			return err
		})
	}
}

var networkFaults = []fault{
	{
		name: "NAT without a virtual gateway",
		host: director,
		mode: "nat",
		make: withInnerNetwork("192.0.2.11", "10.1.0.11"),
		want: []string{"return-path"},
		title: `service "web" real[0].address = "10.1.0.11": there is no VIP in this server's network 10.1.0.0/24: ` +
			"with nat, its replies keep going to the same node even after a failover",
		evidence: "haldir.toml:14",
	},
	{
		name: "DR through an interface without a tracker",
		host: director,
		mode: "dr",
		make: withInnerNetwork("192.0.2.11", "10.1.0.11"),
		want: []string{"network-unwatched"},
		title: `service "web" real[0].address = "10.1.0.11": no address or tracker of vrrp "edge" is in its network: ` +
			"if the master loses that network, it stays master",
	},
	{
		name:  "an address on the wrong interface",
		host:  director,
		mode:  "dr",
		make:  withInnerNetwork("addresses = [", `addresses = ["10.1.0.1/24", `),
		want:  []string{"network-mismatch"},
		title: `vrrp "edge" addresses[0] = "10.1.0.1/24": this network is on eth1, but the address would be on eth0`,
	},
	{name: "a warning that predicts no outage", host: director, mode: "dr", make: withInnerNetwork("150", "100")},
	{name: "the networks of a real server", host: realServer, mode: "nat", make: withInnerNetwork("192.0.2.11", "10.1.0.11")},
}

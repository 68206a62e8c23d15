package load

import (
	"strings"
	"testing"
)

const (
	lingeringEdge = lingerBlock + "linger = '30s'\n"
	onTwoNetworks = lingeringEdge + "also = ['10.1.0.1/16 dev eth10']\n"
	innerBlock    = "[[vrrp]]\nname = 'inner'\ninterface = 'eth10'\nrouter_id = 52\naddresses = ['10.1.0.1/16']\n"
	bothBlocks    = "[[sync_group]]\nname = 'both'\nmembers = ['edge', 'inner']\n"
	natService    = "[[service]]\nname = 'web'\nlisten = ['192.0.2.100:80']\nforward = 'nat'\n" +
		"real = [{ address = '10.1.0.11' }]\n"
)

// gatewayWarnings loads a config on a host that also has the dummy interface vip0, and returns the warnings about a
// gateway.
func gatewayWarnings(t *testing.T, text string) (warnings []string) {
	t.Helper()
	host := testHost()
	host.Interfaces = nil
	host.IsDummy = func(ifname string) bool { return ifname == "vip0" }
	for _, w := range loadText(t, text, host).Warnings {
		if strings.Contains(w.Message, "looks like a gateway") {
			warnings = append(warnings, w.Error())
		}
	}
	return warnings
}

func tracking(tracker string) string { return "track = [{ " + tracker + " }]\n" }

func TestLingerOnAGatewayCausesOneWarning(t *testing.T) {
	tests := map[string]string{
		"also":                 onTwoNetworks,
		"addresses":            strings.Replace(lingeringEdge, `/24"`, `/24", "10.1.0.1/16 dev eth10"`, 1),
		"/32 on a network":     lingeringEdge + "also = ['203.0.113.5/32 dev eth10']",
		"sync group":           lingeringEdge + innerBlock + "linger = '30s'\n" + bothBlocks,
		"only the last member": lingerBlock + innerBlock + "linger = '30s'\n" + bothBlocks,
		"interface tracker":    onTwoNetworks + tracking("interface = 'eth10'"),
		"check of the uplink":  onTwoNetworks + tracking("check = { address = '192.0.2.254', port = 53 }"),
		"unknown script":       onTwoNetworks + tracking("script = ['/usr/local/bin/uplink']"),
		"conntrackd process":   onTwoNetworks + tracking("process = 'conntrackd'"),
		"conntrackd unit":      onTwoNetworks + tracking("script = ['/bin/systemctl', 'is-active', 'conntrackd.service']"),
		"unrelated service": onTwoNetworks +
			strings.NewReplacer("edge", "other", "51", "53", ".100", ".101").Replace(lingerBlock+natService),
	}
	for name, text := range tests {
		t.Run(name, func(t *testing.T) {
			got := gatewayWarnings(t, text)
			if len(got) != 1 || !strings.Contains(got[0], "with VIPs on eth0 and eth10") {
				t.Fatalf("warnings %q, want one that names both interfaces", got)
			}
			remedy := "no linger or max_pause in this block"
			if strings.Contains(text, bothBlocks) {
				remedy = `in any block of sync group "both"`
			}
			if !strings.Contains(got[0], remedy) {
				t.Errorf("warning %q, want %q", got[0], remedy)
			}
		})
	}
}

func TestLingerOnOtherHostsCausesNoGatewayWarning(t *testing.T) {
	tests := map[string]string{
		"no linger":            lingerBlock + innerBlock + bothBlocks,
		"one network":          lingeringEdge + "also = ['192.0.2.101/24 dev eth0']",
		"independent blocks":   lingeringEdge + innerBlock + "linger = '30s'",
		"adverts on a cable":   strings.Replace(lingeringEdge, `192.0.2.100/24`, `10.1.0.1/16 dev eth10`, 1),
		"dummy interface":      lingeringEdge + "also = ['203.0.113.5/24 dev vip0']",
		"/32 on unknown link":  lingeringEdge + "also = ['203.0.113.5/32 dev vip1']",
		"LVS":                  onTwoNetworks + natService,
		"LVS on another block": lingerBlock + innerBlock + "linger = '30s'\n" + bothBlocks + natService,
		"port check":           onTwoNetworks + tracking("check = { port = 80 }"),
		"check of own address": onTwoNetworks + tracking("check = { address = '10.1.0.2', port = 80 }"),
		"process":              onTwoNetworks + tracking("process = 'haproxy'"),
		"unit":                 onTwoNetworks + tracking("script = ['/bin/systemctl', 'is-active', '-q', 'haproxy']"),
		"pidof":                onTwoNetworks + tracking("script = ['/bin/pidof', 'haproxy']"),
		"curl":                 onTwoNetworks + tracking("script = ['/usr/bin/curl', '-f', 'http://localhost/']"),
		"netcat":               onTwoNetworks + tracking("script = ['/bin/nc', '-z', '127.0.0.1', '80']"),
		"tracker of the group": lingeringEdge + innerBlock + bothBlocks + tracking("check = { port = 80 }"),
		"tracker of a member":  lingeringEdge + innerBlock + tracking("check = { port = 80 }") + bothBlocks,
	}
	for name, text := range tests {
		t.Run(name, func(t *testing.T) {
			if got := gatewayWarnings(t, text); len(got) > 0 {
				t.Errorf("unexpected warnings %q", got)
			}
		})
	}
}

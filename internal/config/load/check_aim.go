package load

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
)

const (
	httpPort  = 80
	httpsPort = 443
)

// datagramPorts are ports where servers answer only by UDP: TFTP, NTP, SNMP, IKE, L2TP, RADIUS, IPsec and WireGuard.
var datagramPorts = []uint16{69, 123, 161, 500, 1701, 1812, 1813, 4500, 51820}

// warnCheckPorts warns of checks that an ordinary server cannot pass at their port.
func (doc *document) warnCheckPorts(b *serviceBlock) {
	if !b.Checked() {
		return
	}
	warned := map[*syntax.Node]bool{} // each check gets one warning
	for _, r := range b.real {
		at := b.at("check")
		if len(r.Checks) > 0 {
			at.node = r.node.Parent.Child("check")
		}
		for i, c := range b.Service.ChecksOf(*r.Real) {
			for _, f := range b.listen {
				target := c.Where(*r.Real, f.at)
				prob := whyCheckFails(c, target.Port(), b.Protocol)
				if prob.message == "" {
					continue
				}
				check := at
				if at.node.Kind == syntax.Array {
					check.node = at.node.Children[i]
				}
				if !warned[check.node] {
					warned[check.node] = true
					doc.report.warn(check.as(theBlock), prob)
				}
			}
		}
	}
}

// warnSilentChecks warns if all checks of a real server pass while its host is off.
func (doc *document) warnSilentChecks(b *serviceBlock) {
	needsAnswer := func(c config.Check) bool {
		var udp healthcheck.UDP
		return c.Type != "udp" || c.Options.Decode(&udp) != nil || !udp.SilencePasses
	}
	for _, r := range b.real {
		checks := b.Service.ChecksOf(*r.Real)
		if len(checks) == 0 || slices.ContainsFunc(checks, needsAnswer) {
			continue
		}
		at := b.at("check")
		if len(r.Checks) > 0 {
			at.node = r.node.Parent.Child("check")
		}
		doc.report.warn(at.as(theBlock), problem{
			message: "with silence_passes, a server whose machine is off stays in the pool",
			legal:   `a second check: { type = "ping" }`,
		})
		return
	}
}

// whyCheckFails returns why a check cannot pass at a port.
func whyCheckFails(c config.Check, port uint16, protocol string) problem {
	onlyUDP := protocol == "udp" && slices.Contains(datagramPorts, port)
	usesTLS := c.Type == "https" || c.Type == "tls"
	switch {
	case c.Type == "http" && port == httpsPort:
		return problem{
			message: "servers expect TLS at port 443, but this check does not use it",
			legal:   `type = "https", or another port`,
		}
	case usesTLS && port == httpPort:
		return problem{
			message: "servers do not use TLS at port 80, but this check expects it",
			legal:   `type = "http", or another port`,
		}
	case onlyUDP && c.UsesTCP():
		return problem{
			message: fmt.Sprintf("servers answer only by UDP at port %d, but this check uses TCP", port),
			legal:   `type = "udp", "ping" or "exec", or another port`,
		}
	}
	return problem{}
}

package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Check is a health check of a real server.
type Check struct {
	Type string // one of healthcheck.Types
	// Address is the address to check. The zero value means the address of the real server.
	Address netip.Addr
	Port    uint16 // zero means the port of the real server
	// ThroughVIP sends the check to the VIP, and from there over the forwarding path to this real server.
	ThroughVIP bool
	// Source is the address or interface of this host that the check comes from. Empty leaves
	// the choice to the routes.
	Source string
	// Reset ends connections with a reset.
	Reset bool
	Every time.Duration // between two checks of one real server, 100ms..1h
	// These intervals replace Every. EveryDoubt applies while recent results contradict the verdict, EveryDown applies
	// while the server is down, and EverySteady applies after ten minutes without a failure. Zero means Every.
	EveryDoubt, EveryDown, EverySteady time.Duration

	Timeout time.Duration // of one check, 10ms..1h; no other check of the target starts in that time
	Rise    int           // consecutive successes that mark the server up, 1..100
	Fall    int           // consecutive failures that mark the server down, 1..100
	// FlapDamping requires more successes from a server that fails repeatedly.
	FlapDamping bool
	Options     healthcheck.Options // of the type, with all defaults
}

// These lists come from the table of types in package healthcheck. Some are consulted for every real server.
var serverTypes, tcpTypes, udpTypes = healthcheck.MarkedTypes(), healthcheck.ResettingTypes(), healthcheck.UDPTypes()

// AsksServer reports whether the check talks to the service that clients use, unlike a ping or a script.
func (c Check) AsksServer() bool { return slices.Contains(serverTypes, c.Type) }

// UsesTCP reports whether a check of this type can open a TCP connection.
func (c Check) UsesTCP() bool { return slices.Contains(tcpTypes, c.Type) }

// UsesUDP reports whether this type checks a UDP server. That includes a DNS check with tcp = true.
func (c Check) UsesUDP() bool { return slices.Contains(udpTypes, c.Type) }

// String describes c on one line, without secrets.
func (c Check) String() string { return c.text(c.Options.Shown(c.Type)) }

// Identity is like String, but includes secrets, so different checks have different identities.
func (c Check) Identity() string { return c.text(string(c.Options)) }

func (c Check) text(options string) string {
	text := c.Type +
		optionText(c.Address.IsValid(), "of", c.Address.String()) +
		optionText(c.Port != 0, "at port", strconv.Itoa(int(c.Port))) +
		optionText(c.ThroughVIP, "through", "the virtual address") +
		optionText(c.Source != "", "from", c.Source) +
		optionText(c.Reset, "with", "resets")
	text += fmt.Sprintf(" every %s (in doubt %s, down %s, steady %s), timeout %s, rise %d, fall %d",
		phrase.Duration(c.Every, phrase.Exact),
		phrase.Duration(c.EveryDoubt, phrase.Exact),
		phrase.Duration(c.EveryDown, phrase.Exact),
		phrase.Duration(c.EverySteady, phrase.Exact),
		phrase.Duration(c.Timeout, phrase.Exact),
		c.Rise, c.Fall)
	if !c.FlapDamping {
		text += ", no flap damping"
	}
	if options != "" {
		text += ", options " + options
	}
	return text
}

// Where returns the address that the check of a real server connects to.
func (c Check) Where(r Real, listen netip.AddrPort) netip.AddrPort {
	address := cmp.Or(c.Address, r.Address)
	port := cmp.Or(c.Port, r.Port, listen.Port())
	return netip.AddrPortFrom(address, port)
}

// ChecksOf returns the checks of a real server: its own, or else those of the service. A server
// without any is not checked.
func (s Service) ChecksOf(r Real) []Check {
	if len(r.Checks) > 0 {
		return r.Checks
	}
	return s.Checks
}

// Checked reports whether any real server of the service is checked.
func (s *Service) Checked() bool {
	hasOwnChecks := func(r Real) bool { return len(r.Checks) > 0 }
	return len(s.Checks) > 0 || slices.ContainsFunc(s.Real, hasOwnChecks)
}

// MarkCount is the number of firewall marks that are reserved for checks. Config.MarkBase is the first.
const MarkCount = 1 << 16

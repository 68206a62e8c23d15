package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Check is a health check of a real server.
type Check struct {
	Type string // one of healthcheck.Types
	// Address is the address to check. The zero value means the address of the real server.
	Address netip.Addr
	Port    uint16 // zero means the port of the real server
	// ThroughVIP sends the check to the virtual address, and from there over the forwarding
	// path to this real server.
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

	Timeout time.Duration // of one check, 10ms..Every
	Rise    int           // consecutive successes that mark the server up, 1..100
	Fall    int           // consecutive failures that mark the server down, 1..100
	// FlapDamping requires more successes from a server that fails repeatedly.
	FlapDamping bool
	Options     healthcheck.Options // of the type, with all defaults
}

// String describes c on one line, without secrets.
func (c Check) String() string { return c.text(c.Options.Shown(c.Type)) }

// identity is like String, but includes secrets, so different checks have different identities.
func (c Check) identity() string { return c.text(string(c.Options)) }

func (c Check) text(options string) string {
	text := c.Type + given(c.Address.IsValid(), "of", c.Address.String()) + given(c.Port != 0, "at port", strconv.Itoa(int(c.Port))) +
		given(c.ThroughVIP, "through", "the virtual address") + given(c.Source != "", "from", c.Source) + given(c.Reset, "with", "resets")
	text += fmt.Sprintf(" every %s (in doubt %s, down %s, steady %s), timeout %s, rise %d, fall %d",
		safetext.Duration(c.Every), safetext.Duration(c.EveryDoubt), safetext.Duration(c.EveryDown), safetext.Duration(c.EverySteady), safetext.Duration(c.Timeout), c.Rise, c.Fall)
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
	return netip.AddrPortFrom(cmp.Or(c.Address, r.Address), cmp.Or(c.Port, r.Port, listen.Port()))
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
	return len(s.Checks) > 0 || slices.ContainsFunc(s.Real, func(r Real) bool { return len(r.Checks) > 0 })
}

// decodeChecks reads the checks of a service or of a real server: one table, or several. A single table inherits
// missing keys from base, unless base is nil or has a different type. The second result holds that single table, so that
// other checks can inherit from it.
func (l *loader) decodeChecks(t *table, base *table, ofReal bool) (checks []Check, alone *table) {
	tables := t.oneOrMore("check")
	for _, c := range tables {
		if len(tables) == 1 {
			c.base, alone = baseOf(c, base), c
		}
		checks = append(checks, l.decodeCheck(c, ofReal))
	}
	return checks, alone
}

// baseOf returns the table base if the table own describes a check of the same type, and otherwise nil.
func baseOf(own, base *table) *table {
	if base == nil || own.has("type") && own.textOf("type", "") != base.textOf("type", defaultCheckType) {
		return nil
	}
	return base
}

// decodeTarget reads the type of a check and its destination. Trackers cannot check through a
// virtual address. The result good is false if the type is invalid, in which case the legal keys are unknown.
func (l *loader) decodeTarget(c *table, addressed, ofTracker bool) (check Check, own checkKind, good bool) {
	kind := c.choice("type", checkTypes())
	own = kindOfCheck(kind.or(defaultCheckType))
	check.Type = own.name
	if !own.portless {
		check.Port = uint16(c.number("port", 1, 65535).value)
	}
	if addressed {
		check.Address = read[netip.Addr](c, "address", parsed[netip.Addr]{targetLegal, parseTarget}).value
	}
	if own.passable() && !ofTracker {
		via := c.choice("via", []string{"real", "vip"})
		check.ThroughVIP = via.or("real") == "vip"
		if check.ThroughVIP && check.Address.IsValid() {
			c.found.add(via.place, problem{message: "the check cannot go to both the virtual address and " + check.Address.String(), legal: `via = "vip" or address`})
		}
	}
	if slices.Contains(healthcheck.SourcedTypes(), own.name) {
		from := read[string](c, "source", matching("an IP address or an interface of this host", "not an address and not an interface name", isSource))
		check.Source = from.value
		l.name(from, check.Source, "all checks from it fail")
	}
	if slices.Contains(healthcheck.ResettingTypes(), own.name) {
		check.Reset = c.truth("reset_connections").value
	}
	return check, own, kind.sound()
}

func (l *loader) decodeCheck(c *table, ofReal bool) Check {
	check, own, known := l.decodeTarget(c, ofReal, false)
	check.readTimes(c, defaultTimes)
	// Checks do not overlap.
	check.EveryDoubt = c.duration("every_doubt", everySpan).or(min(check.Every, max(check.Timeout, check.Every/4, everySpan.low)))
	check.EveryDown = c.duration("every_down", everySpan).or(min(2*check.Every, everySpan.high))
	check.EverySteady = c.duration("every_steady", everySpan).or(check.Every)
	check.FlapDamping = c.truth("flap_damping").or(true)
	if known {
		check.Options = l.readOptions(own, c)
		c.finish()
	}
	return check
}

// Defaults of checks.
const (
	defaultCheckType = "tcp"
	defaultTimeout   = time.Second
)

// The ranges of the times of a check.
var (
	everySpan   = span{low: 100 * time.Millisecond, high: time.Hour}
	timeoutSpan = span{low: 10 * time.Millisecond, high: time.Hour}
)

// checkTimes are default times of a check.
type checkTimes struct {
	every      time.Duration
	rise, fall int64
}

var defaultTimes = checkTimes{every: 2 * time.Second, rise: 2, fall: 3}

// readTimes reads the timing keys that real server checks and tracker checks have in common.
func (c *Check) readTimes(t *table, defaults checkTimes) {
	every, timeout := t.duration("every", everySpan), t.duration("timeout", timeoutSpan)
	c.Every = every.or(defaults.every)
	c.Timeout = timeout.or(min(defaultTimeout, c.Every))
	c.Rise = int(t.number("rise", 1, 100).or(defaults.rise))
	c.Fall = int(t.number("fall", 1, 100).or(defaults.fall))
	if timeout.good && every.sound() && c.Timeout > c.Every {
		t.found.add(timeout.place, problem{
			message: fmt.Sprintf("longer than every = %q: checks would overlap", safetext.Duration(c.Every)),
			legal:   fmt.Sprintf("up to %q", safetext.Duration(c.Every)),
		})
	}
}

// isSource reports whether a text can be the source of a check: an address or an interface.
func isSource(text string) bool {
	if address, err := netip.ParseAddr(text); err == nil {
		return isUnicast(address)
	}
	return text != "" && len(text) <= 15 && !strings.ContainsAny(text, "/ \t\n")
}

// warnExec warns if this host cannot run the program of a check.
func (l *loader) warnExec(c *table, exec healthcheck.Exec) {
	if !c.isSet("command") || l.opt.Runnable == nil || l.opt.Program == nil {
		return
	}
	program, _, _ := strings.Cut(exec.Command[0], " ")
	err := l.opt.Program([]string{program}, exec.User)
	if err == nil {
		err = l.opt.Runnable(program, exec.User)
	}
	if err != nil {
		l.found.warn(c.at("command"), problem{message: "on this host: " + err.Error()})
	}
}

const targetLegal = "an IP address without port"

// parseTarget reads the address that a check goes to.
func parseTarget(text string) (netip.Addr, problem) {
	address, _ := netip.ParseAddr(text)
	if !isUnicast(address) {
		return address, problem{message: "no host can have this address", legal: targetLegal}
	}
	return address.Unmap(), problem{}
}

// canonicalChecks returns the checks in the form of the file: one table, or a sorted list,
// because their order has no meaning.
func canonicalChecks(checks []Check) any {
	if len(checks) == 0 {
		return nil
	}
	tables := each(sortedBy(checks, Check.identity), Check.ofReal)
	if len(tables) == 1 {
		return tables[0]
	}
	return tables
}

// ofReal returns the canonical form of a real server's check. It extends Check.canonical with the keys
// that trackers lack.
func (c Check) ofReal() map[string]any {
	keys := c.canonical()
	keys["every_doubt"] = safetext.Duration(c.EveryDoubt)
	keys["every_down"] = safetext.Duration(c.EveryDown)
	keys["every_steady"] = safetext.Duration(c.EverySteady)
	keys["flap_damping"] = c.FlapDamping
	return keys
}

func (c Check) canonical() map[string]any {
	keys := canonicalOptions(c.Options)
	if c.Type == "smtp" && keys["helo"] == nil {
		keys["helo"] = "localhost" // the default of 0.1.0: all releases must compute the same digest
	}
	keys["type"] = c.Type
	keys["every"] = safetext.Duration(c.Every)
	keys["timeout"] = safetext.Duration(c.Timeout)
	keys["rise"] = c.Rise
	keys["fall"] = c.Fall
	maps.Copy(keys, withoutEmpty(map[string]any{"port": int(c.Port), "source": c.Source, "reset_connections": c.Reset}))
	if c.ThroughVIP {
		keys["via"] = "vip"
	}
	if c.Address.IsValid() {
		keys["address"] = c.Address.String()
	}
	return keys
}

// MarkCount is the number of firewall marks that are reserved for checks. Config.MarkBase is the first.
const MarkCount = 1 << 16

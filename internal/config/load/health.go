package load

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// checkOwner is the kind of table that a check belongs to.
type checkOwner uint8

const (
	ofService checkOwner = iota
	ofReal
	ofTracker
)

// decodeChecks reads the checks of a service or of a real server: one table, or several. A single table inherits
// missing keys from base, unless base is nil or has a different type. The second result holds that single table, so
// that other checks can inherit from it.
func (l *loader) decodeChecks(t *table, base *table, owner checkOwner) (checks []config.Check, single *table) {
	tables := t.oneOrMore("check")
	for _, c := range tables {
		if len(tables) == 1 {
			c.base = baseOf(c, base)
			single = c
		}
		checks = append(checks, l.decodeCheck(c, owner))
	}
	return checks, single
}

// baseOf returns the table base if the table own describes a check of the same type, and otherwise nil.
func baseOf(own, base *table) *table {
	if base == nil {
		return nil
	}
	baseType := base.textOf("type", defaultCheckType)
	if own.has("type") && !strings.EqualFold(own.textOf("type", ""), baseType) {
		return nil
	}
	return base
}

// decodeTarget reads the type of a check and its destination. Trackers cannot check through a VIP. The result good is
// false if the type is invalid, in which case the valid keys are unknown.
func (l *loader) decodeTarget(c *table, owner checkOwner) (check config.Check, kind checkKind, good bool) {
	typeName := c.choice("type", checkTypes())
	kind = kindOfCheck(typeName.or(defaultCheckType))
	check.Type = kind.name
	if !kind.portless {
		port := c.number("port", 1, 65535)
		check.Port = uint16(port.value)
	}
	if owner != ofService {
		target := parsed[netip.Addr]{targetLegal, parseTarget}
		check.Address = c.read[netip.Addr]("address", target).value
	}
	if kind.supportsViaVIP() && owner != ofTracker {
		via := c.choice("via", []string{"real", "vip"})
		check.ThroughVIP = via.or("real") == "vip"
		if check.ThroughVIP && check.Address.IsValid() {
			c.found.add(via.place, problem{
				message: "the check cannot go to both the virtual address and " + check.Address.String(),
				legal:   `via = "vip" or address`,
			})
		}
	}
	if slices.Contains(healthcheck.SourcedTypes(), kind.name) {
		const sourceLegal = "an IP address or an interface of this host"
		origin := matching(sourceLegal, "not an address and not an interface name", isSource)
		from := c.read[string]("source", origin)
		check.Source = from.value
		l.expectOnHost(from, check.Source, "all checks from it fail")
	}
	if slices.Contains(healthcheck.ResettingTypes(), kind.name) {
		check.Reset = c.boolean("reset_connections").value
	}
	return check, kind, typeName.valid()
}

func (l *loader) decodeCheck(c *table, owner checkOwner) config.Check {
	check, kind, typeValid := l.decodeTarget(c, owner)
	readTimes(&check, c, defaultTimes)
	shortest := max(check.Timeout, check.Every/4, everySpan.low) // at least the timeout, because checks do not overlap
	defaultDoubt := min(check.Every, shortest)
	defaultDown := min(2*check.Every, everySpan.high)
	check.EveryDoubt = c.duration("every_doubt", everySpan).or(defaultDoubt)
	check.EveryDown = c.duration("every_down", everySpan).or(defaultDown)
	check.EverySteady = c.duration("every_steady", everySpan).or(check.Every)
	check.FlapDamping = c.boolean("flap_damping").or(true)
	if typeValid {
		check.Options = l.readOptions(kind, c)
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
func readTimes(c *config.Check, t *table, defaults checkTimes) {
	every := t.duration("every", everySpan)
	timeout := t.duration("timeout", timeoutSpan)
	rise := t.number("rise", 1, 100)
	fall := t.number("fall", 1, 100)
	c.Every = every.or(defaults.every)
	c.Timeout = timeout.or(min(defaultTimeout, c.Every))
	c.Rise = int(rise.or(defaults.rise))
	c.Fall = int(fall.or(defaults.fall))
}

// isSource reports whether a text can be the source of a check: an address or an interface.
func isSource(text string) bool {
	if address, err := netip.ParseAddr(text); err == nil {
		return isUnicast(address)
	}
	return text != "" && len(text) <= maxInterfaceName && !strings.ContainsAny(text, "/ \t\n")
}

// warnExec warns if this host cannot run the program of a check.
func (l *loader) warnExec(c *table, exec healthcheck.Exec) {
	if !c.isSet("command") || l.opt.Runnable == nil || l.opt.Program == nil {
		return
	}
	program, _, _ := strings.Cut(exec.Command[0], " ")
	err := l.opt.Program(slices.Concat([]string{program}, exec.Command[1:]), exec.User)
	if errors.Is(err, script.ErrUnsafe) && exec.User == "root" {
		err = fmt.Errorf("%w, so it runs as nobody instead of root", err)
	}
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

// canonicalChecks returns the checks in the form that the config uses: one table, or a sorted list, because their order
// has no meaning.
func canonicalChecks(checks []config.Check) any {
	if len(checks) == 0 {
		return nil
	}
	sorted := sortedBy(checks, config.Check.Identity)
	tables := slicesx.Map(sorted, canonicalRealCheck)
	if len(tables) == 1 {
		return tables[0]
	}
	return tables
}

// canonicalRealCheck returns the canonical form of a real server's check. It extends canonicalCheck with the keys
// that trackers lack.
func canonicalRealCheck(c config.Check) map[string]any {
	keys := canonicalCheck(c)
	keys["every_doubt"] = phrase.Duration(c.EveryDoubt, phrase.Exact)
	keys["every_down"] = phrase.Duration(c.EveryDown, phrase.Exact)
	keys["every_steady"] = phrase.Duration(c.EverySteady, phrase.Exact)
	keys["flap_damping"] = c.FlapDamping
	return keys
}

func canonicalCheck(c config.Check) map[string]any {
	keys := canonicalOptions(c.Options)
	if c.Type == "smtp" && keys["helo"] == nil {
		keys["helo"] = "localhost" // not the default, but every release must compute the same digest
	}
	keys["type"] = c.Type
	keys["every"] = phrase.Duration(c.Every, phrase.Exact)
	keys["timeout"] = phrase.Duration(c.Timeout, phrase.Exact)
	keys["rise"] = c.Rise
	keys["fall"] = c.Fall
	optional := map[string]any{
		"port":              int(c.Port),
		"source":            c.Source,
		"reset_connections": c.Reset,
	}
	maps.Copy(keys, withoutEmpty(optional))
	if c.ThroughVIP {
		keys["via"] = "vip"
	}
	if c.Address.IsValid() {
		keys["address"] = c.Address.String()
	}
	return keys
}

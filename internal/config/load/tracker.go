package load

import (
	"fmt"
	"maps"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// plainPath matches paths of plain words. Any other path might contain a secret token.
var plainPath = lazyregexp.New(`^(/(v[0-9]+|[a-z._-]{0,16}))+$`)

// checkSubject describes a check and its destination without secrets.
func checkSubject(c config.Check, address netip.Addr) string {
	options, err := c.Options.Keys()
	if err != nil {
		return c.Type
	}
	where := c.Type + " " + netip.AddrPortFrom(address, c.Port).String()
	path, _ := options["path"].(string)
	switch c.Type {
	case "ping":
		return c.Type + " " + address.String()
	case "file":
		return c.Type + " " + path
	case "exec":
		if command, _ := options["command"].([]any); len(command) > 0 {
			return fmt.Sprintf("%s by %s", where, command[0])
		}
	case "http", "https":
		if !plainPath().MatchString(path) {
			path = "/" + secret.Mask
		}
		return where + path
	}
	return where
}

// canonicalTrack returns the canonical form of trackers, sorted by name because their order has no
// meaning.
func canonicalTrack(trackers []config.Tracker) []map[string]any {
	sorted := sortedBy(trackers, config.Tracker.Name)
	return slicesx.Map(sorted, canonicalTracker)
}

func canonicalTracker(t config.Tracker) map[string]any {
	c := map[string]any{}
	if t.Check != nil {
		c = canonicalCheck(*t.Check)
		delete(c, "type")
	}
	move := func(from, to string) {
		c[to] = c[from]
		delete(c, from)
	}
	switch t.Kind {
	case config.TrackInterface:
		c["interface"] = t.Subject
		c["up_delay"] = phrase.Duration(t.UpDelay, phrase.Exact)
		c["down_delay"] = phrase.Duration(t.DownDelay, phrase.Exact)
	case config.TrackScript:
		move("command", "script")
	case config.TrackFile:
		move("path", "file")
	case config.TrackNumber:
		move("path", "file")
		c["number"] = true
	case config.TrackProcess:
		move("name", "process")
	case config.TrackPing, config.TrackARP:
		c["gateway"] = t.Address.String()
		c["by"] = t.Kind
	case config.TrackCheck:
		check := c
		c = map[string]any{"check": check}
		for _, key := range []string{"every", "timeout", "rise", "fall"} {
			c[key] = check[key]
			delete(check, key)
		}
		check["type"] = t.Check.Type
		check["address"] = t.Address.String()
	case config.TrackService:
		c["service"] = t.Subject
		c["below"] = "quorum"
	}
	optional := map[string]any{"name": t.Label, "weight": t.Weight, "leader": t.Leader}
	maps.Copy(c, withoutEmpty(optional))
	return c
}

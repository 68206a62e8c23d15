package healthcheck

import (
	"fmt"
	"maps"
	"slices"
)

// kinds maps each target type to the function that makes a checker from the target's options.
var kinds = map[string]func(Options) (Checker, error){
	"agent":      checkerFor[Agent],
	"dns":        checkerFor[DNS],
	"exec":       checkerFor[Exec],
	"file":       checkerFor[File],
	"grpc":       checkerFor[GRPC],
	"grpcs":      checkerFor[GRPCS],
	"http":       checkerFor[HTTP],
	"https":      checkerFor[HTTPS],
	"mysql":      checkerFor[MySQL],
	"ping":       checkerFor[Ping],
	"postgresql": checkerFor[PostgreSQL],
	"redis":      checkerFor[Redis],
	"smtp":       checkerFor[SMTP],
	"tcp":        checkerFor[TCP],
	"tls":        checkerFor[TLSHandshake],
	"udp":        checkerFor[UDP],
}

// Types returns the legal values of Target.Type, sorted.
func Types() []string { return slices.Sorted(maps.Keys(kinds)) }

// MarkedTypes returns the types that support Target.Mark.
func MarkedTypes() []string {
	return []string{
		"dns", "grpc", "grpcs", "http", "https", "mysql", "postgresql", "redis", "smtp", "tcp", "tls", "udp",
	}
}

// SourcedTypes returns the types that support Target.Source.
func SourcedTypes() []string { return append(MarkedTypes(), "agent", "ping") }

// ResettingTypes returns the types for which Target.Reset has an effect.
func ResettingTypes() []string {
	return slices.DeleteFunc(SourcedTypes(), func(kind string) bool {
		return kind == "ping" || kind == "udp"
	})
}

// checkerFor makes a checker from the options of a type whose Spec is S.
func checkerFor[S Spec](o Options) (Checker, error) {
	var spec S
	if err := o.Decode(&spec); err != nil {
		return nil, err
	}
	return spec.checker()
}

// checkerKey holds everything that a Checker depends on.
type checkerKey struct {
	kind    string
	options Options
}

// checkerCache makes checkers. Targets with the same type and options share one checker, so that the options of
// a service are compiled only once, and not for each server.
type checkerCache map[checkerKey]Checker

// prepare returns the checker of t, or an error that names the invalid field.
func (c checkerCache) prepare(t Target) (Checker, error) {
	if err := t.validateCommon(); err != nil {
		return nil, err
	}
	key := checkerKey{kind: t.Type, options: t.Options}
	checker := c[key]
	if checker == nil {
		var err error
		if checker, err = newChecker(t.Type, t.Options); err != nil {
			return nil, err
		}
		c[key] = checker
	}
	if t.Secret {
		checker = withoutReplies(checker)
	}
	if t.Mark != 0 {
		return throughVIP(checker), nil
	}
	return checker, nil
}

// removeUnused removes the checkers that none of the targets uses.
func (c checkerCache) removeUnused(targets []Target) {
	used := make(map[checkerKey]bool)
	for _, t := range targets {
		key := checkerKey{kind: t.Type, options: t.Options}
		used[key] = true
	}
	maps.DeleteFunc(c, func(key checkerKey, _ Checker) bool { return !used[key] })
}

func newChecker(name string, o Options) (Checker, error) {
	build := kinds[name]
	if build == nil {
		return nil, fmt.Errorf("type %q: unknown (allowed: %v)", name, Types())
	}
	checker, err := build(o)
	if err != nil {
		return nil, fmt.Errorf("options of type %q: %w", name, err)
	}
	return checker, nil
}

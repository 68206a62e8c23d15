package config_test

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestDifferentListsChangedServices(t *testing.T) {
	const head = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 1
addresses = ["192.0.2.150/24"]
priority = 100
`
	service := func(i, weight int) string {
		return fmt.Sprintf(`
[[service]]
name = "s%d"
listen = ["192.0.2.150:%d"]
  [[service.real]]
  address = "10.1.0.%d"
  weight = %d
`, i, 8000+i, 10+i, weight)
	}
	read := func(text string) *config.Config {
		c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: head + text}}, load.Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	names := func(services []config.Service) string {
		all := slicesx.Map(services, func(s config.Service) string { return s.Name })
		return strings.Join(all, " ")
	}
	one := service(1, 1)
	two := service(2, 1)
	three := service(3, 1)
	old := read(one + two)
	tests := map[string]struct{ after, was, now string }{
		"nothing":        {after: one + two},
		"a weight":       {after: one + service(2, 2), was: "s2", now: "s2"},
		"the order":      {after: two + one},
		"one more":       {after: one + three + two, now: "s3"},
		"one less":       {after: one, was: "s2"},
		"replaced":       {after: one + three, was: "s2", now: "s3"},
		"order, changed": {after: service(2, 2) + one, was: "s2", now: "s2"},
	}
	for name, c := range tests {
		next := read(c.after)
		counting := &countingDigester{}
		next.Digester = counting
		got := next.DigestAfter(old)
		want := read(c.after).Digest()
		if got != want {
			t.Errorf("%s: the digest is %s, want %s", name, got, want)
		}
		if hashed := names(counting.hashed); hashed != c.now {
			t.Errorf("%s: hashed the services %q, want %q", name, hashed, c.now)
		}
		for range 2 { // the second result is remembered
			was, now := config.Different(old, next)
			if names(was) != c.was || names(now) != c.now {
				t.Errorf("%s: %q and %q, want %q and %q", name, names(was), names(now), c.was, c.now)
			}
		}
		copied := *next
		copied.Services = old.Services
		was, now := config.Different(old, &copied)
		if len(was) > 0 || len(now) > 0 {
			t.Errorf("%s: a copy with the old services differs in %q and %q", name, names(was), names(now))
		}
		was, now = config.Different(read(c.after), next)
		if len(was) > 0 || len(now) > 0 {
			t.Errorf("%s: differs from itself in %q and %q", name, names(was), names(now))
		}
	}
}

type countingDigester struct {
	load.Digester
	hashed []config.Service
}

func (d *countingDigester) Service(s *config.Service) config.Sum {
	d.hashed = append(d.hashed, *s)
	return d.Digester.Service(s)
}

func TestDifferentComparesEveryFieldOfAService(t *testing.T) {
	old := &config.Config{}
	next := &config.Config{}
	oldServices := reflect.ValueOf(&old.Services).Elem()
	nextServices := reflect.ValueOf(&next.Services).Elem()
	expandToLeaves(oldServices, "") // gives old the same shape as next
	fields := expandToLeaves(nextServices, "Service")
	for path, field := range fields {
		switch v := field.Addr().Interface().(type) {
		case *netip.Addr:
			*v = netip.IPv6Loopback()
		case *netip.AddrPort:
			*v = netip.MustParseAddrPort("[::1]:1")
		case *bool:
			*v = true
		case *map[string]config.NotifyHook:
			*v = map[string]config.NotifyHook{"real_up": {}}
		default: // a number or a string
			nonZero := reflect.ValueOf('1') // a rune converts to both
			field.Set(nonZero.Convert(field.Type()))
		}
		if _, now := config.Different(old, next); len(now) != 1 {
			t.Errorf("a change of %s is not found", path)
		}
		field.SetZero()
	}
	if _, now := config.Different(old, next); len(now) != 0 {
		t.Error("equal services differ")
	}
}

// expandToLeaves gives each list and pointer in a value one element, and returns the simple values by their paths.
func expandToLeaves(v reflect.Value, path string) map[string]reflect.Value {
	switch {
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return expandToLeaves(v.Index(0), path)
	case v.Kind() == reflect.Pointer:
		pointee := v.Type().Elem()
		v.Set(reflect.New(pointee))
		return expandToLeaves(v.Elem(), path)
	case v.Kind() != reflect.Struct || v.Type().PkgPath() == "net/netip":
		return map[string]reflect.Value{path: v}
	}
	all := make(map[string]reflect.Value)
	for field, value := range v.Fields() {
		maps.Copy(all, expandToLeaves(value, path+"."+field.Name))
	}
	return all
}

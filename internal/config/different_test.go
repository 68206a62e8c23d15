package config_test

import (
	"fmt"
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
		return strings.Join(slicesx.Map(services, func(s config.Service) string { return s.Name }), " ")
	}
	one, two, three := service(1, 1), service(2, 1), service(3, 1)
	old := read(one + two)
	for name, c := range map[string]struct{ after, was, now string }{
		"nothing":        {one + two, "", ""},
		"a weight":       {one + service(2, 2), "s2", "s2"},
		"the order":      {two + one, "", ""},
		"one more":       {one + three + two, "", "s3"},
		"one less":       {one, "s2", ""},
		"replaced":       {one + three, "s2", "s3"},
		"order, changed": {service(2, 2) + one, "s2", "s2"},
	} {
		next := read(c.after)
		for range 2 { // the second result is remembered
			if was, now := config.Different(old, next); names(was) != c.was || names(now) != c.now {
				t.Errorf("%s: %q and %q, want %q and %q", name, names(was), names(now), c.was, c.now)
			}
		}
		copied := *next
		copied.Services = old.Services
		if was, now := config.Different(old, &copied); len(was)+len(now) > 0 {
			t.Errorf("%s: a copy with the old services differs in %q and %q", name, names(was), names(now))
		}
		if was, now := config.Different(read(c.after), next); len(was)+len(now) > 0 {
			t.Errorf("%s: differs from itself in %q and %q", name, names(was), names(now))
		}
	}
}

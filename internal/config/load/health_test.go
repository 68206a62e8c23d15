package load

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

// loadService loads a service that has the given keys and tables.
func loadService(t *testing.T, text string) config.Service {
	t.Helper()
	before, _, _ := strings.Cut(withCheck("", ""), "real = ")
	return loadText(t, before+text, testHost()).Services[0]
}

func TestSeveralChecks(t *testing.T) {
	s := loadService(t, `
healthy_when = "any"
real = [{ address = "192.0.2.11" }]
[[service.check]]
type = "http"
port = 8080
[[service.check]]
type = "ping"
every = "5s"
`)
	if len(s.Checks) != 2 {
		t.Fatalf("checks %v, want two", s.Checks)
	}
	if first := s.Checks[0]; first.Type != "http" {
		t.Errorf("the first check is %v, want http", first)
	}
	if second := s.Checks[1]; second.Type != "ping" || second.Every != 5*time.Second {
		t.Errorf("the second check is %v, want a ping every 5s", second)
	}
	if s.HealthyWhen != "any" {
		t.Errorf("healthy when %q, want any", s.HealthyWhen)
	}
}

func TestOrderOfChecksHasNoEffect(t *testing.T) {
	digest := func(first, second string) string {
		before, _, _ := strings.Cut(withCheck("", ""), "real = ")
		text := before + `
real = [{ address = "192.0.2.11" }]
check = [{ type = "` + first + `" }, { type = "` + second + `" }]
`
		return loadText(t, text, testHost()).Digest()
	}
	base := digest("tcp", "ping")
	if digest("ping", "tcp") != base {
		t.Error("the order of the checks changes the digest")
	}
	if digest("tcp", "tcp") == base {
		t.Error("a different check does not change the digest")
	}
}

func TestCheckOfRealServerInheritsMissingKeys(t *testing.T) {
	const tables = `
[service.check]
type = "http"
path = "/healthz"
every = "3s"
[[service.real]]
address = "192.0.2.11"
[service.real.check]
address = "198.51.100.9"
port = 81
fall = 7
[[service.real]]
address = "192.0.2.12"
[service.real.check]
type = "tcp"
[[service.real]]
address = "192.0.2.13"
`
	s := loadService(t, tables)
	onlyPath := healthcheck.Encode(healthcheck.HTTP{Path: "/healthz"})
	pathInJSON := strings.Trim(string(onlyPath), "{}")
	own := s.ChecksOf(s.Real[0])
	if len(own) != 1 {
		t.Fatalf("checks of the first: %v, want one", own)
	}
	first := own[0]
	if first.Type != "http" || first.Every != 3*time.Second {
		t.Errorf("check of the first: %v, want the type and the interval of the service", first)
	}
	if !strings.Contains(string(first.Options), pathInJSON) {
		t.Errorf("check of the first: %v, want the path of the service", first)
	}
	if first.Fall != 7 || first.Rise != int(defaultTimes.rise) {
		t.Errorf("check of the first: %v, want its own fall and the default rise", first)
	}
	listen := netip.MustParseAddrPort("192.0.2.100:80")
	want := netip.MustParseAddrPort("198.51.100.9:81")
	if got := own[0].Where(s.Real[0], listen); got != want {
		t.Errorf("the first is checked at %s, want %s", got, want)
	}
	other := s.ChecksOf(s.Real[1])
	c := other[0]
	hasDefaults := c.Every == defaultTimes.every && c.Options == ""
	if c.Type != "tcp" || !hasDefaults {
		t.Errorf("checks of the second: %v, want a tcp check with defaults", other)
	}
	want = netip.MustParseAddrPort("192.0.2.12:80")
	if got := other[0].Where(s.Real[1], listen); got != want {
		t.Errorf("the second is checked at %s, want %s", got, want)
	}
	if got := s.ChecksOf(s.Real[2]); len(got) != 1 || got[0] != s.Checks[0] {
		t.Errorf("checks of the third: %v, want the service's", got)
	}
}

func TestRequiredKeysMayComeFromTheService(t *testing.T) {
	s := loadService(t, `
[service.check]
type = "file"
path = "/run/a"
[[service.real]]
address = "192.0.2.11"
[service.real.check]
up_when = "present"
`)
	c := s.Real[0].Checks[0]
	options := string(c.Options)
	if !strings.Contains(options, `"/run/a"`) || !strings.Contains(options, "present") {
		t.Errorf("check %v", c)
	}
}

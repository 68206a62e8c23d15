package render

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestCheckNamesTheKeysForWebServers(t *testing.T) {
	postgreSQL := netip.MustParseAddrPort("192.0.2.100:5432")
	for name, c := range map[string]struct {
		change func(*config.Service)
		want   string
	}{
		"neither key":         {func(*config.Service) {}, "on_failure panic"},
		"with panic":          {func(s *config.Service) { s.Pool.Panic = 50 }, "on_failure"},
		"with quiesce":        {func(s *config.Service) { s.Pool.OnFailure = config.QuiesceOnFailure }, "panic"},
		"the scheduler dh":    {func(s *config.Service) { s.Scheduler = "dh" }, "panic"},
		"a sorry server":      {func(s *config.Service) { s.Pool.Sorry = &s.Real[0] }, "on_failure"},
		"a check of the port": {func(s *config.Service) { s.Checks[0].Type = "tcp" }, ""},
		"no drain time":       {func(s *config.Service) { s.Pool.Drain = 0 }, ""},
		"a database":          {func(s *config.Service) { s.Listen[0] = postgreSQL }, ""},
	} {
		cfg := configtest.Pair("lvs1")
		cfg.Services[0].Pool.Drain = time.Minute
		cfg.Services[0].Checks[0].Type = "http"
		c.change(&cfg.Services[0])
		text := Check(cfg, nil, nil, nil)
		for _, key := range []string{"on_failure", "panic"} {
			if strings.Contains(text, key+" = ") != strings.Contains(c.want, key) {
				t.Errorf("%s: want the keys %q in:\n%s", name, c.want, text)
			}
		}
	}
}

func TestCheckSendsNoDatagramsToTheCheckedTCPPort(t *testing.T) {
	s := configtest.Pair("lvs1").Services[0]
	s.Forward = forwarding.NAT
	s.Checks[0].Port = 8080
	for protocol, want := range map[string]bool{"tcp": true, "udp": false} {
		s.Protocol = protocol
		if text := describePorts([]config.Service{s}); strings.Contains(text, ":8080") != want {
			t.Errorf("with %s: %q", protocol, text)
		}
	}
}

func TestRowOfAFailedServerShowsWhatIsLeft(t *testing.T) {
	now := time.Now()
	r := api.RealStatus{Health: api.HealthDown, HealthSince: now, Active: 3, DrainsUntil: now.Add(42 * time.Second)}
	const want = "3 connections may finish for 42s more"
	if row := rowOf(r, api.ServiceStatus{}, now, noColour); !strings.Contains(row.note, want) {
		t.Errorf("the note is %q, want %q", row.note, want)
	}
}

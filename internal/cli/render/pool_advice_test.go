package render

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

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

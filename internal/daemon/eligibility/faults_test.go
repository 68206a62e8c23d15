package eligibility

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestDeadProxyOnlyHandsOverToOneWithAnOpenPort(t *testing.T) {
	port := func(name string) config.Tracker {
		return config.Tracker{Kind: config.TrackCheck, Subject: name, Address: config.Loopback(false), OfProxy: true}
	}
	process := config.Tracker{Kind: config.TrackProcess, Subject: "nginx", OfProxy: true}
	for closed, want := range map[hindrance.Names]bool{
		hindrance.NamesOf("port 443"):            true,
		hindrance.NamesOf("port 80", "port 443"): false,
	} {
		now := time.Now()
		f := Facts{
			Now: now, Silence: time.Second,
			Nodes: []Node{{Name: "web1", Here: true}, {Name: "web2", LastMessage: now}},
			Routers: []Router{{
				Trackers: []config.Tracker{process, port("port 80"), port("port 443")},
				Members: []Member{
					{Node: "web1", Master: true, Priority: vrrp.LastResort, DownTrackers: hindrance.NamesOf(process.Name())},
					{Node: "web2", CanTakeOver: true, Priority: vrrp.LastResort, DownTrackers: closed},
				},
			}},
		}
		if got := f.Outclasses("web2", "web1"); got.Exists() != want {
			t.Errorf("with %q closed on the backup, the reason to hand over is %+v", closed.All(), got)
		}
	}
}

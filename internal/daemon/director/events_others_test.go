package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// One director returns the events of both after a handover.
func TestDirectorReturnsEventsOfBothNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		for _, n := range p.nodes {
			n.judge(configtest.Web1, healthcheck.Up)
		}
		settle(time.Second)
		begun := time.Now()
		if _, err := p.nodes["lvs1"].director.backend.Failover(as(t.Context(), "alice"), api.FailoverRequest{}); err != nil {
			t.Fatal(err)
		}
		settle(5 * time.Second)
		got, err := p.nodes["lvs1"].director.backend.Events(t.Context(), api.EventsRequest{Since: begun, Others: true})
		if err != nil || len(got.Others) != 1 || got.Others[0].Node != "lvs2" {
			t.Fatalf("lvs1 knows of %+v, %v; want what has happened on lvs2", got.Others, err)
		}
		i := slices.IndexFunc(got.Others[0].Events, func(e journal.Event) bool {
			return e.Kind == journal.KindTransition && e.To == "master"
		})
		if i < 0 {
			t.Fatalf("lvs2 sent %+v, without the event that it became master", got.Others[0].Events)
		}
		if !slices.ContainsFunc(got.Others[0].Events, func(e journal.Event) bool {
			return e.Kind == journal.KindIPVS && strings.Contains(e.Detail, "adding service")
		}) {
			t.Errorf("lvs2 sent %+v, without the event that it loaded the services", got.Others[0].Events)
		}
		theirs, err := p.nodes["lvs2"].director.backend.Events(t.Context(), api.EventsRequest{Since: begun})
		if err != nil {
			t.Fatal(err)
		}
		sameChange := func(e journal.Event) bool {
			return e.To == "master" && e.At.Equal(got.Others[0].Events[i].At)
		}
		if !slices.ContainsFunc(theirs.Events, sameChange) {
			t.Errorf("lvs1 has the change at %v, lvs2 wrote down %+v", got.Others[0].Events[i].At, theirs.Events)
		}

		settle(5 * time.Second)
		if m := p.nodes["lvs1"].lastMessage(); m.Tells != 0 || m.Events != nil {
			t.Errorf("lvs2 still sends %+v, although no node requests events", m)
		}
		p.kill("lvs2")
		settle(5 * time.Second)
		asked := time.Now()
		got, err = p.nodes["lvs1"].director.backend.Events(t.Context(), api.EventsRequest{Others: true})
		if err != nil || len(got.Others) > 0 || time.Since(asked) > 0 {
			t.Errorf("who is silent was waited for %v: %+v, %v", time.Since(asked), got.Others, err)
		}
	})
}

func TestJournalRecordsDrills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := running(t)
		defer n.end()
		_, last := n.events(0)
		note := api.DrillNote{Fault: "failover", What: "began", Detail: "This node hands over."}
		if _, err := n.director.backend.NoteDrill(as(t.Context(), "alice"), note); err != nil {
			t.Fatal(err)
		}
		n.wantEvents("a drill", last, "drill failover: began (This node hands over.), by alice")
		_, err := n.director.backend.NoteDrill(t.Context(), api.DrillNote{})
		if err == nil {
			t.Error("an empty note is accepted")
		}
	})
}

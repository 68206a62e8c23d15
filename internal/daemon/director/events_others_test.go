package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// One director returns the events of both after a handover.
func TestDirectorReturnsEventsOfBothNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		settle(time.Second)
		begun := time.Now()
		alice := asUser(t.Context(), "alice")
		if _, err := p.nodes["lvs1"].director.backend.Failover(alice, api.FailoverRequest{}); err != nil {
			t.Fatal(err)
		}
		settle(5 * time.Second)
		got, err := p.nodes["lvs1"].director.backend.Events(t.Context(), api.EventsRequest{Since: begun, Others: true})
		if err != nil || len(got.Others) != 1 || got.Others[0].Node != "lvs2" {
			t.Fatalf("lvs1 knows of %+v, %v; want what has happened on lvs2", got.Others, err)
		}
		sent := got.Others[0].Events
		becameMaster, found := slicesx.Find(sent, func(e journal.Event) bool {
			return e.Kind == journal.KindTransition && e.To == "master"
		})
		if !found {
			t.Fatalf("lvs2 sent %+v, without the event that it became master", sent)
		}
		addsService := func(e journal.Event) bool {
			return e.Kind == journal.KindIPVS && strings.Contains(e.Detail, "adding service")
		}
		if !slices.ContainsFunc(sent, addsService) {
			t.Errorf("lvs2 sent %+v, without the event that it loaded the services", sent)
		}
		theirs, err := p.nodes["lvs2"].director.backend.Events(t.Context(), api.EventsRequest{Since: begun})
		if err != nil {
			t.Fatal(err)
		}
		sameChange := func(e journal.Event) bool {
			return e.To == "master" && e.At.Equal(becameMaster.At)
		}
		if !slices.ContainsFunc(theirs.Events, sameChange) {
			t.Errorf("lvs1 has the change at %v, lvs2 wrote down %+v", becameMaster.At, theirs.Events)
		}

		p.kill("lvs2")
		settle(5 * time.Second)
		asked := time.Now()
		got, err = p.nodes["lvs1"].director.backend.Events(t.Context(), api.EventsRequest{Others: true})
		if err != nil || len(got.Others) > 0 || time.Since(asked) > 0 {
			t.Errorf("waited %v for a silent node: %+v, %v", time.Since(asked), got.Others, err)
		}
	})
}

// Any host on the link can read status messages, and an event may contain a script's output.
func TestEventsStayOnTheirNodeWithoutAPairKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		settle(election)
		got, err := p.nodes["lvs1"].director.backend.Events(t.Context(), api.EventsRequest{Others: true})
		if err != nil || len(got.Events) == 0 || len(got.Others) > 0 {
			t.Errorf("got %+v, %v; want only the events of lvs1", got, err)
		}
	})
}

func TestJournalRecordsDrills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, last := n.events(0)
		note := api.DrillNote{Fault: "failover", What: "began", Detail: "This node hands over."}
		alice := asUser(t.Context(), "alice")
		if _, err := n.director.backend.NoteDrill(alice, note); err != nil {
			t.Fatal(err)
		}
		n.wantEvents("a drill", last, "drill failover: began (This node hands over.), by alice")
		_, err := n.director.backend.NoteDrill(t.Context(), api.DrillNote{})
		if err == nil {
			t.Error("an empty note is accepted")
		}
	})
}

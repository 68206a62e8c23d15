package pairsync

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// In these tests, this node runs "old". While it was away, an operator has confirmed "new" on its partner.
var (
	noon     = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	oldOffer = api.Confirmed{Stamp: 10, Digest: "old", Replaced: []string{"first"}}
	newOffer = api.Confirmed{Stamp: 20, Digest: "new", Replaced: []string{"first", "old"}}
	runsOld  = localConfig{digest: "old", settled: "old"}
)

// answer returns the answer of a partner that offers "new". If change is not nil, it modifies the answer.
func answer(change func(*heard)) heard {
	exchange := api.Exchange{Node: "lvs2", Digest: "new", Confirmed: newOffer}
	h := heard{Exchange: exchange, isAnswer: true, haveFiles: true}
	if change != nil {
		change(&h)
	}
	return h
}

// wantActions compares actions. It ignores savePartners, which follows every message.
func wantActions(t *testing.T, got []action, want ...action) {
	t.Helper()
	got = slices.DeleteFunc(got, func(a action) bool {
		_, ignored := a.(savePartners)
		return ignored
	})
	equal := func(a, b action) bool { return reflect.DeepEqual(a, b) }
	if !slices.EqualFunc(got, want, equal) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestOfferOfAPartner(t *testing.T) {
	withdrawal := api.Confirmed{Stamp: 20}
	tests := []struct {
		name  string
		local localConfig
		heard heard
		want  []action
		keeps api.Confirmed
	}{
		{
			name:  "a missed change is followed",
			local: runsOld,
			heard: answer(nil),
			want:  []action{follow{from: "lvs2", offer: newOffer}},
			keeps: oldOffer,
		},
		{
			name:  "an offer that is not newer is ignored",
			local: runsOld,
			heard: answer(func(h *heard) { h.Confirmed.Stamp = oldOffer.Stamp }),
			keeps: oldOffer,
		},
		{
			name:  "a change of a single node ends the offer of this one",
			local: runsOld,
			heard: answer(func(h *heard) { h.Confirmed = withdrawal }),
			want:  []action{saveConfirmed{}},
			keeps: withdrawal,
		},
		{
			name:  "a request has no files, so this node asks",
			local: runsOld,
			heard: answer(func(h *heard) { h.isAnswer = false }),
			want:  []action{ask{}},
			keeps: oldOffer,
		},
		{
			name:  "the partner no longer runs its offer",
			local: runsOld,
			heard: answer(func(h *heard) { h.Digest = "newer" }),
			keeps: oldOffer,
		},
		{
			name:  "a change waits on the partner",
			local: runsOld,
			heard: answer(func(h *heard) { h.Waits = true }),
			keeps: oldOffer,
		},
		{
			name:  "this node has reloaded during the comparison",
			local: runsOld,
			heard: answer(func(h *heard) { h.overtaken = true }),
			keeps: oldOffer,
		},
		{
			name:  "the files have not arrived",
			local: runsOld,
			heard: answer(func(h *heard) { h.haveFiles = false }),
			keeps: oldOffer,
		},
		{
			name:  "only the confirmation was missed",
			local: localConfig{digest: "new", settled: "old", waits: true, waitsOnPair: true},
			heard: answer(nil),
			want:  []action{confirm{confirmedOn: "lvs2"}},
			keeps: oldOffer,
		},
		{
			name:  "the same files wait here, but replace another configuration",
			local: localConfig{digest: "new", settled: "other", waits: true, waitsOnPair: true},
			heard: answer(nil),
			keeps: oldOffer,
		},
		{
			name:  "another change of the pair waits here",
			local: localConfig{digest: "other", settled: "old", waits: true, waitsOnPair: true},
			heard: answer(nil),
			keeps: oldOffer,
		},
		{
			name:  "a change of this node alone waits",
			local: localConfig{digest: "old", settled: "old", waits: true},
			heard: answer(nil),
			keeps: oldOffer,
		},
		{
			name:  "this node runs the offer already",
			local: localConfig{digest: "new", settled: "new"},
			heard: answer(nil),
			want:  []action{saveConfirmed{}},
			keeps: newOffer,
		},
		{
			name:  "the offer does not replace what this node runs",
			local: localConfig{digest: "other", settled: "other"},
			heard: answer(nil),
			keeps: oldOffer,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := configSync{confirmed: oldOffer}
			actions := s.step(noon, test.local, test.heard)
			wantActions(t, actions, test.want...)
			if !reflect.DeepEqual(s.confirmed, test.keeps) {
				t.Errorf("the intention is %+v, want %+v", s.confirmed, test.keeps)
			}
		})
	}
}

func TestFailedOfferIsTriedAgainAfterAPause(t *testing.T) {
	s := configSync{confirmed: oldOffer}
	offer := answer(nil)
	s.step(noon, runsOld, offer)

	request := answer(func(h *heard) { h.isAnswer = false })
	duringPause := noon.Add(retryFollow - time.Second)
	afterPause := noon.Add(retryFollow)
	retry := follow{from: "lvs2", offer: newOffer, again: true}
	actions := s.step(noon, runsOld, request)
	wantActions(t, actions)
	actions = s.step(duringPause, runsOld, offer)
	wantActions(t, actions)
	actions = s.step(afterPause, runsOld, offer)
	wantActions(t, actions, retry)

	muchLater := noon.Add(time.Hour)
	actions = s.step(noon, runsOld, followed{newOffer})
	wantActions(t, actions, saveConfirmed{}, ask{})
	actions = s.step(muchLater, runsOld, offer)
	wantActions(t, actions)
}

func TestConfirmedChangeIsOfferedToPartnersThatMissedIt(t *testing.T) {
	s := configSync{confirmed: oldOffer}
	s.step(noon, runsOld, heard{Node: "away", Digest: "old"})
	s.step(noon, runsOld, heard{Node: "stranger", Digest: "other"})
	s.step(noon, runsOld, heard{Node: "waiting", Digest: "its own"})
	s.step(noon, runsOld, heard{Node: "waiting", Digest: "new", Waits: true})

	change := installed{digest: "new", before: "old"}
	actions := s.step(noon, runsOld, change)
	wantActions(t, actions, saveConfirmed{}, ask{})
	actions = s.step(noon, runsOld, change)
	wantActions(t, actions)
	if want := []string{"first", "old", "its own"}; !slices.Equal(s.confirmed.Replaced, want) {
		t.Errorf("the offer replaces %q, want %q", s.confirmed.Replaced, want)
	}
	getsOffer := map[string]bool{"away": true, "waiting": true, "stranger": false}
	for name, want := range getsOffer {
		if s.offersTo(name) != want || s.missedBy(name) != want {
			t.Errorf("%s: offered %v and missed %v, want %v", name, s.offersTo(name), s.missedBy(name), want)
		}
	}

	actions = s.step(noon, runsOld, changedAlone{})
	wantActions(t, actions, saveConfirmed{}, ask{})
	if s.offersTo("away") {
		t.Error("the offer has outlived a change of this node alone")
	}
}

func TestNewIntentionWinsAgainstAPartnerWhoseClockIsAhead(t *testing.T) {
	var s configSync
	ahead := api.Confirmed{Stamp: noon.Add(time.Hour).UnixMilli(), Digest: "other"}
	s.step(noon, runsOld, heard{Node: "lvs2", Confirmed: ahead})
	s.step(noon, runsOld, changedAlone{})
	if s.confirmed.Stamp <= ahead.Stamp {
		t.Errorf("the stamp is %d, want more than %d", s.confirmed.Stamp, ahead.Stamp)
	}
}

func TestStartWithOtherFilesEndsTheOffer(t *testing.T) {
	settled := func() string { return runsOld.settled }
	if s := newConfigSync(oldOffer, nil, settled); !reflect.DeepEqual(s.confirmed, oldOffer) {
		t.Errorf("with the same files, the intention is %+v", s.confirmed)
	}
	s := newConfigSync(newOffer, nil, settled)
	if !reflect.DeepEqual(s.confirmed, api.Confirmed{Stamp: newOffer.Stamp}) {
		t.Errorf("with other files, the intention is %+v", s.confirmed)
	}
}

func TestOnlyTheLatestConfigurationsAreRemembered(t *testing.T) {
	var s configSync
	for i := range maxReplaced + 1 {
		s.step(noon, runsOld, installed{digest: fmt.Sprint(i + 1), before: fmt.Sprint(i)})
	}
	if got := s.confirmed.Replaced; len(got) != maxReplaced || got[0] != "1" {
		t.Errorf("the offer replaces %q, want the last %d", got, maxReplaced)
	}
}

package peermsg

import (
	"math"
	"testing"
	"time"
)

func TestDurationsFromAWrongClockAreLimited(t *testing.T) {
	tests := map[int64]int64{
		-3_600_000:    0,
		5:             5,
		math.MaxInt64: maxDuration.Milliseconds(),
	}
	for sent, want := range tests {
		router := Router{
			Name: "edge", StateAgeMS: sent, WasMasterMS: 7, CloudMove: CloudMove{State: Away, RetryInMS: sent},
		}
		m := Message{Node: "lvs2", RunID: "a", Routers: []Router{router}, Announcements: []Announcement{{AgeMS: sent}}}
		datagrams, err := Encode(m)
		if err != nil {
			t.Fatal(err)
		}
		p, err := decode(datagrams[0])
		if err != nil {
			t.Fatalf("%d ms hide the sender: %v", sent, err)
		}
		got := p.Routers[0]
		if got.StateAgeMS != want || got.CloudMove.RetryInMS != want || p.Announcements[0].AgeMS != want {
			t.Errorf("%d ms became %+v and %+v, want %d ms", sent, got, p.Announcements[0], want)
		}
		ageKnown := sent >= 0
		hasLed := got.WasMasterMS != 0
		if hasLed != ageKnown {
			t.Errorf("after %d ms in its state, the sender has led for %d ms", sent, got.WasMasterMS)
		}
	}
}

func TestRouterThatNeverStartedHasNoAge(t *testing.T) {
	sinceZero := time.Since(time.Time{}).Milliseconds()
	m := Message{Routers: []Router{{StateAgeMS: sinceZero}, {StateAgeMS: 5}}}
	m.limitDurations()
	if m.Routers[0].HasAge() || !m.Routers[1].HasAge() {
		t.Errorf("routers %+v, want an age only for the second", m.Routers)
	}
}

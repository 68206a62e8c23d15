package pairverdict

import (
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// decisions returns all that programs conclude from the facts: the verdict, and what speaks against a handover.
func decisions(f eligibility.Facts) string {
	r := f.Routers[0]
	master, backup := r.Members[0], r.Members[1]
	hindrances := f.Objections(r, master, backup)
	objections := slicesx.Map(hindrances, func(h hindrance.Hindrance) string {
		return fmt.Sprint(h.Kind, h.Subjects.All())
	})
	v := Judge(f)
	return fmt.Sprintf("%s, served: %v, by %v, objections: %v", v.State, v.Served, v.By, objections)
}

func TestRewordingChangesNoDecision(t *testing.T) {
	kinds := []hindrance.Kind{
		hindrance.Stopped, hindrance.Maintenance, hindrance.Starting, hindrance.NotLeader, hindrance.Tracker,
		hindrance.LastResort, hindrance.Removed, hindrance.Absent, hindrance.Host, hindrance.ServerDown,
		hindrance.ServerNeverUp, hindrance.UnitFailed, hindrance.UnitStopped, hindrance.FailedBefore,
	}
	wordings := []string{"", "es klemmt", "a.service was stopped", "the last start failed"}
	for _, kind := range kinds { // the words of another kind are the most misleading ones
		wordings = append(wordings, hindrance.Of(kind, "process haproxy").String())
	}
	const master, backup = 0, 1 // indexes in Router.Members
	nodeSets := [][]int{{master}, {backup}, {master, backup}}
	for _, kind := range kinds {
		for _, hindered := range nodeSets {
			decide := func(words ...string) string {
				f := healthyFacts()
				for _, i := range hindered {
					h := hindrance.Of(kind, "process haproxy").Described(words[i])
					member := &f.Routers[0].Members[i]
					if h.IsLack() {
						member.Lack = h
					} else {
						member.Ineligible = h
					}
				}
				return decisions(f)
			}
			want := decide("the same words", "the same words")
			for _, words := range wordings {
				if got := decide(words, words+" too"); got != want {
					t.Errorf("%s on the nodes %v, worded %q: %s, want %s", kind, hindered, words, got, want)
				}
			}
		}
	}
}

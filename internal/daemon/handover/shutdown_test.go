package handover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
)

// fakeAnycast is a Node with only an anycast address.
type fakeAnycast struct {
	Node      // the methods that a shutdown does not call
	linger    time.Duration
	withdrawn time.Time
}

func (f *fakeAnycast) Withdraw(context.Context, time.Time) error {
	f.withdrawn = time.Now()
	return nil
}

func (f *fakeAnycast) Snapshot(context.Context) (Snapshot, error) {
	end := f.withdrawn.Add(f.linger)
	offer := nodeview.Offer{State: api.AnycastWithdrawn}
	changed := make(chan struct{})
	switch {
	case f.withdrawn.IsZero():
		offer.State = api.AnycastOffered
	case time.Now().Before(end):
		offer.Until = end
		time.AfterFunc(time.Until(end), func() { close(changed) })
	}
	c := &config.Config{Anycast: []config.Anycast{{Name: "edge"}}}
	view := nodeview.View{
		Index:   &nodeview.Index{Config: c},
		Now:     time.Now(),
		Offers:  map[string]nodeview.Offer{"edge": offer},
		Changed: changed,
	}
	return Snapshot{View: view}, nil
}

func TestShutdownOfAnAnycastNodeWaitsForTheLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeAnycast{linger: time.Minute}
		p := New(f, nil, nil, nodeview.Env{})
		began := time.Now()
		result, err := p.ShutDown(t.Context(), api.FailoverRequest{Shutdown: true})
		took := time.Since(began)
		if err != nil || !result.Done || took != f.linger {
			t.Errorf("after %v: %+v, %v; want success after %v", took, result, err, f.linger)
		}
	})
}

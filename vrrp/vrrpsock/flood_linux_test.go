package vrrpsock_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// TestFloodIsCountedAndChangesNothing sends invalid packets of every kind. Each is counted
// by its reason, and logged once for each kind. The master stays master and keeps
// advertising. The process receives only one packet a minute for an unknown VRID.
func TestFloodIsCountedAndChangesNothing(t *testing.T) {
	const rounds, together = 40, 25 // of each kind; the socket's buffer has room for one round
	s := newSegment(t)
	a := s.host("a", alpha)
	stranger := s.host("b", beta).mustOpen()
	log := &lines{}
	speaker := vrrp.NewSpeaker(a, func(vrrp.Transition) {}, slog.New(slog.NewTextHandler(log, nil)))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- speaker.Run(ctx) }()
	speaker.Set([]vrrp.RouterConfig{config(255, 20*time.Millisecond)}, nil)
	status := func() vrrp.RouterStatus {
		all, err := speaker.Status(t.Context())
		if err != nil || len(all) != 1 {
			t.Fatalf("status %+v, %v", all, err)
		}
		return all[0]
	}
	testenv.Await(t, "the owner to be master", func() bool { return status().State == vrrp.Master })

	own := func(change func([]byte) []byte) []byte { return change(message(t, beta, 51)) }
	kinds := map[vrrp.DropReason][]byte{
		vrrp.DropChecksum: own(func(b []byte) []byte {
			b[6] ^= 0xff
			return b
		}),
		vrrp.DropLength: own(func(b []byte) []byte { return b[:len(b)-1] }),
		vrrp.DropVersion: own(func(b []byte) []byte {
			b[0] = 0x41
			return b
		}),
		vrrp.DropType: own(func(b []byte) []byte {
			b[0] = 0x3f
			return b
		}),
	}
	before := status()
	for round := range rounds {
		var batch [][]byte
		for range together {
			batch = append(batch, message(t, beta, 52))
			for _, b := range kinds {
				batch = append(batch, b)
			}
		}
		for len(batch) > 0 {
			n, err := stranger.Send(beta, batch)
			if err != nil {
				t.Fatal(err)
			}
			batch = batch[n:]
		}
		want := uint64((round + 1) * together)
		testenv.Await(t, "every packet to be counted", func() bool {
			now := status()
			for reason := range kinds {
				if now.Dropped[reason.String()] != want {
					return false
				}
			}
			return true
		})
	}
	sent := status().Sent
	testenv.Await(t, "further adverts", func() bool { return status().Sent > sent+1 })

	after := status()
	if after.State != vrrp.Master || !after.Since.Equal(before.Since) || after.Received != 0 {
		t.Errorf("the router is %v since %v and accepted %d packets, want master since %v and none",
			after.State, after.Since, after.Received, before.Since)
	}
	if len(after.Dropped) != len(kinds) {
		t.Errorf("dropped %v, want the kinds that were sent and nothing of other VRIDs", after.Dropped)
	}
	// A port accepts unknown VRIDs only from a second after the start on.
	var link vrrp.LinkStatus
	testenv.Await(t, "the other VRID to be heard", func() bool {
		if _, err := stranger.Send(beta, [][]byte{message(t, beta, 52)}); err != nil {
			t.Fatal(err)
		}
		all, err := speaker.Links(t.Context())
		if err != nil || len(all) != 1 {
			t.Fatalf("links %+v, %v", all, err)
		}
		link = all[0]
		return len(link.Strangers) > 0
	})
	if got := link.Strangers[0]; got.VRID != 52 || got.From != beta {
		t.Errorf("the stranger is %+v, want VRID 52 of %v", got, beta)
	}
	testenv.Await(t, "the other VRID to be kept out", func() bool {
		before, _ := speaker.Links(t.Context())
		for range together {
			if _, err := stranger.Send(beta, [][]byte{message(t, beta, 52)}); err != nil {
				t.Fatal(err)
			}
		}
		after, _ := speaker.Links(t.Context())
		return before[0].Dropped["unknown VRID"] == after[0].Dropped["unknown VRID"]
	})
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if got := strings.Count(log.String(), "packet dropped"); got != len(kinds)+1 {
		t.Errorf("%d lines of log for %d packets, want one for each of %d kinds, and for the other VRID",
			got, rounds*together*len(kinds), len(kinds))
	}
}

// lines must be read after the last write.
type lines struct{ strings.Builder }

package vrrpsock_test

import (
	"bytes"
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
	const (
		rounds   = 40
		perRound = 25 // packets of each kind; the socket's buffer has room for one round
	)
	s := newSegment(t)
	a := s.addHost("a", alpha)
	stranger := s.addHost("b", beta).mustOpen()
	log := &strings.Builder{} // read it only after Run has returned
	logger := slog.New(slog.NewTextHandler(log, nil))
	speaker := vrrp.NewSpeaker(a, func(vrrp.Transition) {}, logger)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- speaker.Run(ctx) }()
	owner := config(255, 20*time.Millisecond)
	speaker.Set([]vrrp.RouterConfig{owner}, nil)
	status := func() vrrp.RouterStatus {
		all, err := speaker.Status(t.Context())
		if err != nil || len(all) != 1 {
			t.Fatalf("status %+v, %v", all, err)
		}
		return all[0]
	}
	testenv.Await(t, "the owner to be master", func() bool {
		return status().State == vrrp.Master
	})

	const (
		versionAndTypeAt = 0
		checksumAt       = 6
	)
	good := message(t, beta, 51)
	changed := func(offset int, value byte) []byte {
		b := bytes.Clone(good)
		b[offset] = value
		return b
	}
	kinds := map[vrrp.DropReason][]byte{
		vrrp.DropChecksum: changed(checksumAt, ^good[checksumAt]),
		vrrp.DropLength:   good[:len(good)-1],
		vrrp.DropVersion:  changed(versionAndTypeAt, 0x41),
		vrrp.DropType:     changed(versionAndTypeAt, 0x3f),
	}
	before := status()
	for round := range rounds {
		var batch [][]byte
		for range perRound {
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
		want := uint64((round + 1) * perRound)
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
	stayedMaster := after.State == vrrp.Master && after.Since.Equal(before.Since)
	if !stayedMaster || after.Received != 0 {
		t.Errorf("the router is %v since %v and accepted %d packets, want master since %v and none",
			after.State, after.Since, after.Received, before.Since)
	}
	if len(after.Dropped) != len(kinds) {
		t.Errorf("dropped %v, want the kinds that were sent and nothing of other VRIDs", after.Dropped)
	}
	// A port accepts unknown VRIDs only from a second after the start on.
	var link vrrp.LinkStatus
	testenv.Await(t, "the other VRID to be heard", func() bool {
		sendAdvert(t, stranger, beta, 52)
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
		for range perRound {
			sendAdvert(t, stranger, beta, 52)
		}
		after, _ := speaker.Links(t.Context())
		return before[0].Dropped["unknown VRID"] == after[0].Dropped["unknown VRID"]
	})
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	logged := strings.Count(log.String(), "packet dropped")
	if logged != len(kinds)+1 {
		packets := rounds * perRound * len(kinds)
		t.Errorf("%d lines of log for %d packets, want one for each of %d kinds, and for the other VRID",
			logged, packets, len(kinds))
	}
}

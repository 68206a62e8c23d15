package main

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestRenderSync(t *testing.T) {
	yes, no := true, false
	s := api.SyncStatus{Interface: "eth1", ID: 51, Sends: &yes, Listens: &no, Connections: &api.SyncConnections{Own: 14, Learned: 2}}
	s.Backlog = &api.SyncBacklog{Unread: 120, Lost: 7}
	render := func() string {
		var b strings.Builder
		renderSync(&b, &s, paint(false))
		return b.String()
	}
	const head = "\nconnection sync on eth1, id 51: sends, does not listen\n  14 connections of this node, 2 learned from others\n" +
		"  0 bytes wait to be sent, 120 to be read; 7 messages lost because the buffer was full\n"
	if got, want := render(), head+"  unknown how many the other director has: it does not report that\n"; got != want {
		t.Errorf("without word from the other: %q, want %q", got, want)
	}
	s.Others = []api.SyncOther{{Node: "lvs2", Age: api.Of(3 * time.Second), SyncConnections: api.SyncConnections{Own: 2, Learned: 13}}}
	if got, want := render(), head+"  lvs2 has learned 13 and has 2 of its own, as of 3s ago\n"; got != want {
		t.Errorf("with word from the other: %q, want %q", got, want)
	}
	s.Backlog = nil
	if got := render(); !strings.Contains(got, "unknown how many messages are waiting") {
		t.Errorf("without the sockets: %q, want that it is unknown what waits", got)
	}
}

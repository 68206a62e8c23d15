package ipvsnl

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestSyncBacklogCountsOnlyItsPort(t *testing.T) {
	const list = `   sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
  101: 510000E0:2290 00000000:0000 07 00000000:00000A00 00:00000000 00000000     0        0 0 2 0000000000000000 7
  102: 010200C0:A2F1 510000E0:2290 01 00000100:00000000 00:00000000 00000000     0        0 0 2 0000000000000000 0
  103: 00000000:0035 00000000:0000 07 00000001:00000001 00:00000000 00000000     0        0 0 2 0000000000000000 9
`
	got, err := syncBacklog(strings.NewReader(list), 8848)
	want := ipvsctl.SyncBacklog{Sockets: 2, Unsent: 256, Unread: 2560, Lost: 7}
	if err != nil || got != want {
		t.Errorf("backlog %+v, %v, want %+v", got, err, want)
	}
	malformed := []string{
		"x\n1: 2\n",
		strings.Replace(list, ":00000A00", "?", 1),
		strings.Replace(list, " 7\n", " x\n", 1),
	}
	for _, wrong := range malformed {
		if got, err := syncBacklog(strings.NewReader(wrong), 8848); err == nil {
			t.Errorf("%q was read as %+v", wrong, got)
		}
	}
}

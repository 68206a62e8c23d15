package cli_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestTerminalGetsEventsInColumnsUnlessJSON(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	at := time.Date(2030, 1, 2, 12, 0, 0, 0, time.Local)
	dir := serveBackend(t, journalBackend{
		asked:  new(atomic.Pointer[api.EventsRequest]),
		events: []journal.Event{{ID: 7, At: at, Kind: journal.KindStop, Subject: "lvs1"}},
	})
	tests := map[string]string{"--json=false": "\n12:00:00.000  stop   ", "--json": `{"id":7,`}
	for flag, want := range tests {
		screen, tty := testenv.Terminal(t)
		run([]string{"events", "--run-dir", dir, flag}, tty, tty)
		testenv.Must(t, tty.Close())
		shown, _ := io.ReadAll(screen) // a closed terminal ends with an error
		if !strings.Contains(string(shown), want) {
			t.Errorf("with %s, the terminal shows %q, want %q in it", flag, shown, want)
		}
	}
}

package render

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestDescribeDrain(t *testing.T) {
	d := api.Override{What: "drain", Until: time.Date(2030, 1, 2, 12, 2, 10, 0, time.UTC)}
	tests := map[string]struct {
		active, peak uint32
	}{
		"draining web 192.0.2.11 [                    ] 8 active, 0 inactive, 2m10s left": {active: 8, peak: 8},
		"draining web 192.0.2.11 [===============     ] 2 active, 0 inactive, 2m10s left": {active: 2, peak: 8},
		"draining web 192.0.2.11 [====================] 0 active, 0 inactive, 2m10s left": {active: 0, peak: 0},
	}
	for want, test := range tests {
		server := realServer(test.active, d)
		if got := DrainProgress(server, d, test.peak); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestOrderNamesOtherDirectors(t *testing.T) {
	server := realServer(0)
	server.Others = []api.Partnership{{Node: "lvs2"}, {Node: "lvs3", Problem: "it is silent"}}
	const want = "; also on lvs2; lvs3 will follow when it can be reached: it is silent"
	if got := Server(server); !strings.HasSuffix(got, want) {
		t.Errorf("%q, want it to end with %q", got, want)
	}
}

// realServer returns a server in the kernel of the master.
func realServer(active uint32, list ...api.Override) api.Server {
	return api.Server{
		Service:   "web",
		Real:      "192.0.2.11",
		Overrides: list,
		Master:    true,
		Loaded:    1,
		Active:    active,
		At:        time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC),
	}
}

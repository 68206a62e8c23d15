package clientwatch

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
)

func TestWhenTheFirewallIsTestedAgain(t *testing.T) {
	const (
		tested, changed = 7, 8 // generations
		pause           = 16 * time.Second
	)
	packets := []nftrace.Packet{{In: "eth0"}}
	type history = []doctor.Inspection
	onMaster := doctor.Inspection{ClientPorts: []doctor.ClientPort{{State: doctor.Closed}}}
	onBackup := doctor.Inspection{Ports: map[string]doctor.Ports{"edge": {Closed: []string{"80/tcp"}}}}
	for name, test := range map[string]struct {
		found      history
		generation uint32
		waited     time.Duration
		want       bool
	}{
		"the same rules":                {nil, tested, time.Hour, false},
		"a change, within the pause":    {nil, changed, inspectEvery, false},
		"a change, after the pause":     {nil, changed, pause, true},
		"a test that met a reload":      {history{onMaster}, changed, inspectEvery, true},
		"the same on a backup":          {history{onBackup}, changed, inspectEvery, true},
		"just closed by the same rules": {history{onMaster}, tested, inspectEvery, false},
		"still closed, and a change":    {history{onMaster, onMaster}, changed, inspectEvery, false},
		"closed for long":               {history{onMaster, onMaster}, tested, maxRetest, true},
	} {
		f := firewallTest{packets: packets, result: &facts.Segment{Generation: tested}, at: epoch, pause: pause}
		for _, found := range test.found {
			f.noteFindings(found)
		}
		if got := f.due(epoch.Add(test.waited), packets, test.generation); got != test.want {
			t.Errorf("%s: due is %v, want %v", name, got, test.want)
		}
	}
}

func TestLastResultStandsInForAWhileBesideADoctor(t *testing.T) {
	packets := []nftrace.Packet{{In: "eth0"}}
	last := &facts.Segment{}
	busy := &facts.Segment{Busy: true, Untraced: "busy"}
	f := firewallTest{packets: packets, result: last, at: epoch, pause: maxRetest}
	for range maxPostponed {
		f.noteResult(epoch, packets, busy)
		if f.result != last || !f.due(epoch, packets, last.Generation) {
			t.Fatalf("%+v, want the last result, and a test at the next inspection", f)
		}
	}
	f.noteResult(epoch, packets, busy)
	if f.result != busy || !f.due(epoch, packets, busy.Generation) {
		t.Errorf("%+v, want no result in the end, and a test at the next inspection", f)
	}
}

// Tests can stay incomplete for a long time, such as while a kernel module is missing.
func TestIncompleteTestsDoNotDelayTheTestOfAChange(t *testing.T) {
	packets := []nftrace.Packet{{In: "eth0"}}
	incomplete := &facts.Segment{Untraced: "2 of 11 test packets left no trace"}
	f := firewallTest{packets: packets, result: incomplete, at: epoch}
	var retries []time.Duration
	for waited := time.Duration(0); waited <= 3*time.Minute; waited += inspectEvery {
		if now := epoch.Add(waited); f.due(now, packets, incomplete.Generation) {
			retries = append(retries, now.Sub(f.at))
			f.noteResult(now, packets, incomplete)
		}
	}
	const s = time.Second
	if want := []time.Duration{0, 4 * s, 8 * s, 16 * s, 32 * s, 60 * s, 60 * s}; !slices.Equal(retries, want) {
		t.Errorf("the test is repeated after %v, want %v", retries, want)
	}
	if !f.due(f.at.Add(inspectEvery), packets, incomplete.Generation+1) {
		t.Error("a change of the rules has to wait")
	}
}

package acceptance

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// sampleLayouts are the ones that make test-all plays.
const sampleLayouts = "proxy,equal,vmac,both,routed proxy,slash32,stateful,also,three,bridge"

var (
	layoutsFlag = flag.String("layouts", sampleLayouts, "`layouts` to play, separated by spaces, or all")
	seedFlag    = flag.String("seed", "", "`number` that picks the layouts for -layouts=all; random by default")
	onlyFlag    = flag.String("only", "", "`traits`, separated by commas, that a layout must have to be played")
)

// TestLayouts plays the story on generated hosts, and replays the failures with the last release.
func TestLayouts(t *testing.T) {
	forbidSkip(t)
	testenv.Long(t)
	testenv.Root(t)
	places := slicesx.Map(selectedLayouts(t), func(l layout) place { return place{recipe: l.row().read(t), column: story} })
	if *playFlag {
		runPlayer(t, places[0])
		return
	}
	if _, inside := guest.Inside(); inside {
		t.Skip("it starts its own guests")
	}

	results := playLayouts(t, places, testenv.Haldir(t))
	failed := slicesx.Filter(places, func(p place) bool { return results[p.recipe.layout].outcome == layoutFails })
	var before map[layout]layoutResult
	if len(failed) > 0 {
		t.Run("last release", func(t *testing.T) {
			fmt.Println("\nReplaying the failures with the last release.")
			before = playLayouts(t, failed, testenv.LastRelease(t))
		})
	}

	count := make(map[layoutOutcome]int)
	for _, p := range places {
		l := p.recipe.layout
		result := results[l]
		count[result.outcome]++
		t.Run(l.String(), func(t *testing.T) {
			forbidSkip(t)
			old, replayed := before[l]
			switch {
			case result.outcome == layoutBusy:
				t.Skip("the machine was too busy")
			case result.outcome == layoutFails:
				t.Errorf("%s\n%s\nTo replay it: make test-layouts LAYOUTS=%s", result.summary, result.versus(old, replayed), l)
			}
		})
	}
	fmt.Printf("\nOf %d layouts, %d work, %d pass only with a warning, %d fail, and %d weren't judged.\n",
		len(places), count[layoutWorks], count[layoutWarned], count[layoutFails], count[layoutBusy])
	for _, f := range footnotes {
		if slices.ContainsFunc(places, func(p place) bool { return f.fits(p.recipe.layout) }) {
			fmt.Println("-", f.text)
		}
	}
}

// selectedLayouts returns the layouts that the flags select.
func selectedLayouts(t *testing.T) (layouts []layout) {
	if *layoutsFlag == "all" {
		seed, err := rand.Uint64N(1e6), error(nil)
		if *seedFlag != "" {
			seed, err = strconv.ParseUint(*seedFlag, 10, 64)
		}
		testenv.Must(t, err)
		fmt.Printf("SEED=%d\n", seed)
		layouts = spread(seed)
	} else {
		for name := range strings.FieldsSeq(*layoutsFlag) {
			l, err := parseLayout(name)
			testenv.Must(t, err)
			layouts = append(layouts, l)
		}
	}
	for wanted := range strings.FieldsFuncSeq(*onlyFlag, func(r rune) bool { return r == ',' }) {
		layouts = slicesx.Filter(layouts, func(l layout) bool { return l.has(trait(wanted)) || l.hasKind(trait(wanted)) })
	}
	if len(layouts) == 0 {
		t.Fatal("no layout is selected")
	}
	return layouts
}

// playLayouts plays layouts with a binary. It prints each result as it arrives, with the timeline if it's a failure.
func playLayouts(t *testing.T, places []place, haldir string) map[layout]layoutResult {
	var mu sync.Mutex
	results := make(map[layout]layoutResult)
	for _, p := range places {
		p.recipe.needPrograms(t)
		results[p.recipe.layout] = layoutResult{outcome: layoutFails, summary: "its test VM stopped before it was played"}
	}
	enter := func(p place, r judge.Record, err error) {
		result := judgeLayout(p.recipe.layout, r, err)
		mu.Lock()
		defer mu.Unlock()
		results[p.recipe.layout] = result
		if *timelinesFlag || (result.outcome == layoutFails && err == nil) {
			fmt.Printf("\n%s\n", r.Timeline())
		}
		fmt.Printf("%-70s %s %s\n", p.recipe.layout, result.outcome, result.summary)
	}
	(&table{T: t, places: places, versions: programs{current: haldir}, enter: enter}).playAll()
	return results
}

package proxies

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	all = flag.Bool("all", false, "test every server, not only HAProxy and nginx")
	old = flag.Bool("old", false, "also compare the config from 0.13.0's init on this version and on the last release")
)

// parallelCells is how many cells run at a time. They mostly wait.
const parallelCells = 16

type cell struct {
	server    server
	event     event
	sandboxed bool
}

func (c cell) String() string {
	privileges := "root"
	if c.sandboxed {
		privileges = "sandbox"
	}
	return c.server.name + "/" + c.event.name + "/" + privileges
}

// version is a haldir binary and the kind of config that it gets.
type version struct {
	program   string
	oldConfig bool
}

// outcome is what the clients of a pair have got.
type outcome struct {
	flaws []flaw
	waits string // the longest ones in seconds, for people to compare
}

func (o outcome) String() string {
	return cmp.Or(strings.Trim(fmt.Sprint(o.flaws), "[]"), "ok") + " " + o.waits
}

func TestProxies(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.HostOnly(t)
	current, released := testenv.Haldir(t), ""
	if *old {
		released = testenv.LastRelease(t)
	}
	cells := cells()
	rows := make([]string, len(cells))
	slots := make(chan struct{}, parallelCells)
	var running sync.WaitGroup
	for i, c := range cells {
		slots <- struct{}{}
		running.Go(func() { // t.Parallel would only run as many cells as there are processors
			defer func() { <-slots }()
			t.Run(c.String(), func(t *testing.T) { rows[i] = c.judge(t, current, released) })
		})
	}
	running.Wait()

	slices.Sort(rows)
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\tproxy\told config\told config, last release\n", strings.Join(rows, ""))
	testenv.Must(t, table.Flush())
	t.Logf("The flaws, and the longest waits of new, keep-alive and streaming clients in seconds:\n%s", &text)
}

func cells() (cells []cell) {
	for _, e := range events {
		for _, s := range servers {
			if s.inCI || *all {
				cells = append(cells, cell{s, e, false}, cell{s, e, true})
			}
		}
	}
	return cells
}

// judge allows the proxy setting no flaw, and the old config only those that it has on the last release, if there is
// one to compare with. It returns a row of the table.
func (c cell) judge(t *testing.T, current, released string) string {
	testenv.Program(t, c.server.process, c.server.process)
	row := c.String() + "\t" + c.play(t, "proxy", version{program: current}, func(flaw) bool { return false }).String()
	if released != "" {
		before := c.play(t, "released", version{released, true}, func(flaw) bool { return true })
		allowed := func(f flaw) bool { return slices.Contains(before.flaws, f) }
		row += fmt.Sprintf("\t%v\t%v", c.play(t, "old", version{current, true}, allowed), before)
	}
	return row + "\n"
}

// play puts a new pair through the event, and fails on any flaw that isn't allowed.
func (c cell) play(t *testing.T, name string, v version, allowed func(flaw) bool) outcome {
	o := outcome{flaws: []flaw{"unfinished"}}
	t.Run(name, func(t *testing.T) {
		p := newPair(t, c, v)
		c.event.play(p)
		wait := func(t *tally) float64 { return t.read().longestWait.Seconds() }
		waits := fmt.Sprintf("%.1f/%.1f/%.1f", wait(&p.clients.fresh), wait(&p.clients.keepAlive), wait(&p.clients.stream))
		o = outcome{p.flaws, waits}
		t.Log("outcome:", o)
		for _, f := range p.flaws {
			if !allowed(f) {
				t.Errorf("flaw: %s", f)
			}
		}
	})
	return o
}

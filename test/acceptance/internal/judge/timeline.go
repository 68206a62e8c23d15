package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

func (r Reading) String() string {
	return fmt.Sprintf("%s says %q (status: %s, metrics: %s, log: %s, chat: %s)",
		r.Node, r.Verdict, r.Status, r.Metrics, r.Log, cmp.Or(r.Chat, "none"))
}

func (b Breach) String() string {
	return fmt.Sprintf("%6.1f s  rule %d: %s", b.Until.Seconds(), b.Rule, b.Text)
}

// entry is a line of the timeline.
type entry struct {
	at              Moment
	clients, haldir string
}

// Timeline shows the steps, and the results of the clients beside the reports of haldir. It leaves out repetitions.
func (r Record) Timeline() string {
	entries := slices.Concat(r.stepEntries(), r.stallEntries(), r.haldirEntries())
	for _, f := range r.families() {
		entries = append(entries, f.entries()...)
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.at, b.at) })
	var text strings.Builder
	fmt.Fprintf(&text, "%8s  %-52s | %s\n", "", "steps and clients", "haldir")
	for _, e := range entries {
		fmt.Fprintf(&text, "%6.1f s  %-52s | %s\n", e.at.Seconds(), e.clients, e.haldir)
	}
	return text.String()
}

func (r Record) stepEntries() (entries []entry) {
	for _, s := range r.Steps {
		entries = append(entries, entry{at: s.Began, clients: "== " + s.Name})
		for line := range strings.Lines(s.Output) {
			entries = append(entries, entry{at: s.Ended, haldir: strings.TrimSpace(line)})
		}
	}
	return entries
}

// steadyEntries shows the results of the connections that the steady client opens in each second.
func (r Record) steadyEntries() (entries []entry) {
	results := make(map[Moment][]string)
	for _, e := range r.Exchanges {
		if e.Client == Steady {
			second := e.Began.Truncate(time.Second)
			results[second] = append(results[second], cmp.Or(e.Err, e.Server))
		}
	}
	last := ""
	for _, second := range slices.Sorted(maps.Keys(results)) {
		slices.Sort(results[second])
		text := strings.Join(slices.Compact(results[second]), ", ")
		if text != last {
			entries = append(entries, entry{at: second, clients: Steady + ": " + text})
		}
		last = text
	}
	return entries
}

// clientEntries relies on the exchanges of each other client being in the order of time.
func (r Record) clientEntries() (entries []entry) {
	lastErr := make(map[string]string)
	for _, e := range r.Exchanges {
		if e.Client != Steady && e.Err != lastErr[e.Client] {
			entries = append(entries, entry{at: e.Ended, clients: e.Client + ": " + cmp.Or(e.Err, "served again")})
		}
		lastErr[e.Client] = e.Err
	}
	return entries
}

// addressEntries shows when each node gained or lost the VIP.
func (r Record) addressEntries() (entries []entry) {
	for _, c := range r.Addresses {
		verb := " loses"
		if c.Has {
			verb = " gets"
		}
		entries = append(entries, entry{at: c.At, clients: "-- " + c.Node + verb + " the address"})
	}
	return entries
}

// stallEntries shows the long stalls of the machine.
func (r Record) stallEntries() (entries []entry) {
	for _, s := range r.Machine.Stalls {
		if s.length() > r.Machine.Tolerance/2 {
			entries = append(entries, entry{at: s.From, clients: fmt.Sprint("-- the machine stalls for ", rounded(s.length()))})
		}
	}
	return entries
}

func (r Record) haldirEntries() (entries []entry) {
	last := make(map[string]string)
	for _, reading := range r.Readings {
		text := reading.String()
		if text != last[reading.Node] {
			entries = append(entries, entry{at: reading.At, haldir: text})
		}
		last[reading.Node] = text
	}
	for _, line := range r.Log {
		if line.At >= r.Watched.From {
			entries = append(entries, entry{at: line.At, haldir: line.Host + " logs " + line.Text})
		}
	}
	return entries
}

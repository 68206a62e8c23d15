package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

func (r Reading) String() string {
	return fmt.Sprintf("%s says %q (status: %s, metrics: %s, log: %s, chat: %s)",
		r.Node, r.Verdict, r.Status, r.Metrics, r.Log, cmp.Or(r.Chat, "none"))
}

func (b Breach) String() string {
	return fmt.Sprintf("%6.1f s  rule %d: %s", b.At.Seconds(), b.Rule, b.Text)
}

// entry is a line of the timeline.
type entry struct {
	at              Moment
	clients, haldir string
}

// Timeline shows the steps, and the results of the clients beside the reports of haldir. It leaves out repetitions.
func (r Record) Timeline() string {
	entries := slices.Concat(r.stepEntries(), r.clientEntries(), r.haldirEntries())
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

// clientEntries relies on the exchanges of each client being in the order of time.
func (r Record) clientEntries() (entries []entry) {
	lastErr := make(map[string]string)
	for _, e := range r.Exchanges {
		if e.Err != lastErr[e.Client] {
			entries = append(entries, entry{at: e.Ended, clients: e.Client + ": " + cmp.Or(e.Err, "served again")})
		}
		lastErr[e.Client] = e.Err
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
		if line.At >= r.Ready {
			entries = append(entries, entry{at: line.At, haldir: line.Host + " logs " + line.Text})
		}
	}
	return entries
}

package report

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestTextFitsATerminal(t *testing.T) {
	for name, r := range samples() {
		text := r.Text()
		if !strings.Contains(strings.Join(strings.Fields(text), " "), r.Reason) {
			t.Errorf("%s: the text lacks the reason %q:\n%s", name, r.Reason, text)
		}
		for line := range strings.Lines(text) {
			if n := utf8.RuneCountInString(strings.TrimRight(line, "\n")); n > width {
				t.Errorf("%s: a line has %d columns, more than %d: %q", name, n, width, line)
			}
		}
	}
}

func TestTimelineMergesRepetitions(t *testing.T) {
	r := Report{From: start, Fault: Fault{At: start.Add(time.Second)}}
	for i := range 5 {
		sent := start.Add(time.Duration(i) * 100 * time.Millisecond)
		r.Timeline = append(r.Timeline, Moment{At: sent, Node: "lvs1", Kind: Advert, Text: "Advert sent."})
	}
	r.Timeline = append(r.Timeline, Moment{At: start.Add(time.Second), Node: "lvs1", Kind: Injected, Text: "Gone."})
	rows := r.rows()
	folded := len(rows) == 2 && rows[0].Text == "Advert sent, 5 times until -600"
	if !folded || rows[0].Offset != "-1000" || rows[1].Offset != "+0.0" {
		t.Errorf("the timeline is %+v", rows)
	}
}

// With times relative to the fault, a reader can find an outage in the timeline.
func TestTimesAreRelativeToFault(t *testing.T) {
	text := sample().Text()
	for _, want := range []string{"from the fault at " + clock(start.Add(5*time.Second)), "from +2.0 to +352 ms", "+352"} {
		if !strings.Contains(text, want) {
			t.Errorf("the text lacks %q:\n%s", want, text)
		}
	}
	alone := sample().Clients.Text()
	if !strings.Contains(alone, "from "+clock(start.Add(5002*time.Millisecond))) {
		t.Errorf("without a fault, the text lacks the time of the outage:\n%s", alone)
	}
}

func TestMomentsOfRequests(t *testing.T) {
	moments := sample().Clients.Moments()
	spanOutage := len(moments) == 2 && moments[1].At.Sub(moments[0].At) == 350*time.Millisecond
	if !spanOutage || !strings.Contains(moments[1].Text, "again, after 350 ms and 349 failures") {
		t.Errorf("moments are %+v", moments)
	}
}

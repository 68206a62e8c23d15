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
		unwrapped := strings.Join(strings.Fields(text), " ")
		if !strings.Contains(unwrapped, r.displayed().Reason) {
			t.Errorf("%s: the text lacks the reason %q:\n%s", name, r.Reason, text)
		}
		for line := range strings.Lines(text) {
			visible := strings.TrimRight(line, "\n")
			if n := utf8.RuneCountInString(visible); n > width {
				t.Errorf("%s: a line has %d columns, more than %d: %q", name, n, width, line)
			}
		}
	}
}

func TestTimelineMergesRepetitions(t *testing.T) {
	r := Report{From: start, Fault: Fault{At: start.Add(time.Second)}}
	for i := range 5 {
		elapsed := time.Duration(i) * 100 * time.Millisecond
		sent := start.Add(elapsed)
		r.Timeline = append(r.Timeline, Moment{At: sent, Node: "lvs1", Kind: Advert, Text: "Advert sent."})
	}
	r.Timeline = append(r.Timeline, Moment{At: start.Add(time.Second), Node: "lvs1", Kind: Injected, Text: "Gone."})
	rows := r.rows()
	if len(rows) != 2 {
		t.Fatalf("the timeline is %+v, want two rows", rows)
	}
	if want := "Advert sent, 5 times until -600"; rows[0].Text != want {
		t.Errorf("the first row is %q, want %q", rows[0].Text, want)
	}
	if rows[0].Offset != "-1000" || rows[1].Offset != "+0.0" {
		t.Errorf("the offsets are %s and %s, want -1000 and +0.0", rows[0].Offset, rows[1].Offset)
	}
}

func TestTimelineShowsAnAdvertOnlyAfterAChange(t *testing.T) {
	advert := Moment{Node: "lvs1", Kind: Advert, Text: "Priority 150."}
	tests := map[string]struct {
		between Moment
		rows    int
	}{
		"a notification":            {Moment{Node: "lvs1", Kind: Notification}, 2},
		"its sender becomes master": {Moment{Node: "lvs1", Kind: Role, To: "master"}, 2},
		"another node gives way":    {Moment{Node: "lvs2", Kind: Role, To: "backup"}, 2},
		"its sender gives way":      {Moment{Node: "lvs1", Kind: Role, To: "backup"}, 3},
		"a different priority":      {Moment{Node: "lvs1", Kind: Advert, Text: "Priority 90."}, 3},
		"the fault":                 {Moment{Node: "lvs2", Kind: Injected}, 3},
	}
	for name, test := range tests {
		r := Report{Timeline: []Moment{advert, test.between, advert}}
		if rows := r.rows(); len(rows) != test.rows {
			t.Errorf("%s: the timeline is %+v, want %d rows", name, rows, test.rows)
		}
	}
}

// With times relative to the fault, a reader can find an outage in the timeline.
func TestTimesAreRelativeToFault(t *testing.T) {
	text := sample().Text()
	fault := start.Add(5 * time.Second)
	for _, want := range []string{"from the fault at " + clock(fault), "from +2.0 to +352 ms", "+352"} {
		if !strings.Contains(text, want) {
			t.Errorf("the text lacks %q:\n%s", want, text)
		}
	}
	alone := sample().Clients.Text()
	outage := fault.Add(2 * time.Millisecond)
	if !strings.Contains(alone, "from "+clock(outage)) {
		t.Errorf("without a fault, the text lacks the time of the outage:\n%s", alone)
	}
}

func TestMomentsOfRequests(t *testing.T) {
	moments := sample().Clients.Moments()
	if len(moments) != 2 {
		t.Fatalf("moments are %+v, want two", moments)
	}
	begin, end := moments[0], moments[1]
	if outage := end.At.Sub(begin.At); outage != 350*time.Millisecond {
		t.Errorf("the moments are %v apart, want 350ms", outage)
	}
	if want := "again, after 350 ms and 349 failures"; !strings.Contains(end.Text, want) {
		t.Errorf("the end is %q, want %q in it", end.Text, want)
	}
}

package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// samples are reports with different pages.
func samples() map[string]Report {
	failed := sample()
	failed.Budget = Budget{MaxOutage: 300, MaxLost: 300}
	failed.After = []State{{
		Node:     "lvs1",
		Verdict:  "Not redundant: lvs2 has been silent for 20 s.",
		Problems: []string{"edge: no advert was sent."},
	}}
	blind := sample()
	s := &blind.Clients.Streams[0]
	blind.Clients.Blind = []Blind{{From: start.Add(5200 * time.Millisecond), For: 400, Why: "its interface eth0 was down"}}
	s.Unmeasured = 300
	s.Lost = 49
	for i := range s.Picture.Good {
		if i >= 520 && i < 560 { // the blind time, in steps of 10 ms
			s.Picture.Good[i] = 0
			s.Picture.Bad[i] = 0
		}
	}
	spotless := sample()
	s = &spotless.Clients.Streams[0]
	s.Answered = s.Sent
	s.Lost = 0
	s.Troubles = nil
	s.Errors = nil
	spotless.Timeline = nil
	clear(s.Picture.Bad)
	for i := range s.Picture.Good {
		s.Picture.Good[i] = 10
	}
	unwatched := sample()
	unwatched.Clients = nil
	unwatched.Earlier = nil
	unwatched.Untested = nil
	all := map[string]Report{
		"silence":   sample(),
		"failed":    failed,
		"blind":     blind,
		"spotless":  spotless,
		"unwatched": unwatched,
		"empty":     {},
	}
	for name, r := range all {
		r.Result, r.Reason = r.Judge()
		all[name] = r
	}
	return all
}

// If HALDIR_REPORT_DIR is set, the pages stay in that directory.
func TestHTMLIsSelfContained(t *testing.T) {
	for name, r := range samples() {
		t.Run(name, func(t *testing.T) {
			r.Why = "<script>alert(1)</script>"
			var page bytes.Buffer
			if err := r.HTML(&page); err != nil {
				t.Fatal(err)
			}
			if dir := os.Getenv("HALDIR_REPORT_DIR"); dir != "" {
				files := map[string][]byte{".html": page.Bytes(), ".txt": []byte(r.Text())}
				for ending, data := range files {
					path := filepath.Join(dir, name+ending)
					if err := os.WriteFile(path, data, 0o644); err != nil {
						t.Fatal(err)
					}
				}
			}
			for _, outside := range []string{"http://", "https://", "src=", "<link", "<script", "@import", "url("} {
				if strings.Contains(page.String(), outside) {
					t.Errorf("the page has %q, so that it needs or does more than it shows", outside)
				}
			}
			for _, bad := range []string{"NaN", "Inf", "ZgotmplZ", "%!", `width="-`, `height="-`} {
				if strings.Contains(page.String(), bad) {
					t.Errorf("the page has %q", bad)
				}
			}
			if !strings.Contains(page.String(), withNonBreakingUnits(r.displayed().Reason)) {
				t.Errorf("the page lacks the reason %q", r.Reason)
			}
			checkBalanced(t, page.String())
		})
	}
}

func TestPageNamesAHandover(t *testing.T) {
	r := sample()
	r.Fault.Name = "failover"
	var page strings.Builder
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	for _, label := range []string{">fault</text>", "Around the fault", "from the fault"} {
		want := strings.Replace(label, "fault", "handover", 1)
		if strings.Contains(page.String(), label) || !strings.Contains(page.String(), want) {
			t.Errorf("the page should have %q in place of %q", want, label)
		}
	}
}

func TestPageOfALabHasAllParts(t *testing.T) {
	first := sample()
	second := sample()
	first.Title = "2 machines with one address"
	second.Title = "Balancing"
	var page bytes.Buffer
	if err := HTML(&page, first, second); err != nil {
		t.Fatal(err)
	}
	text := page.String()
	want := "<title>2 machines with one address: passed; Balancing: passed</title>"
	if !strings.Contains(text, want) {
		t.Errorf("the page lacks %s", want)
	}
	if n := strings.Count(text, "<summary>Timeline</summary>"); n != 2 {
		t.Errorf("%d folded timelines, want 2", n)
	}
	if strings.Contains(strings.ToLower(text), "drill on") || strings.Contains(text, "Drill") {
		t.Error("the page calls a lab a drill")
	}
	checkBalanced(t, text)
}

func pageOf(t *testing.T, r Report) string {
	t.Helper()
	var page strings.Builder
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(page.String(), nonBreakingSpace, " ")
}

func TestPartialOutageHasOneLengthEverywhere(t *testing.T) {
	r := sample()
	trouble := &r.Clients.Streams[0].Troubles[0]
	trouble.For, trouble.Outage = 1280, 40
	r.Timeline = r.Clients.Moments()
	page := pageOf(t, r)
	for _, want := range []string{
		">1280 ms, partial</text>", "after a partial outage of 1280 ms", "<dd>1280 ms, partial (at most 40 ms without",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestRepairedPairShowsWhatTheLastStepLeft(t *testing.T) {
	r := sample()
	r.Unrepaired = []State{{Node: "d2", Verdict: "Not redundant."}}
	page := pageOf(t, r)
	const want = `<dt>After</dt><dd class="bad-text">d2: Not redundant.`
	if !strings.Contains(page, want) || strings.Count(page, "<dt>After<") != 1 {
		t.Error("the state after the last step isn't the only one called After")
	}
}

func TestDelayedSenderDoesNotLookLikeAnOutage(t *testing.T) {
	r := samples()["spotless"]
	p := r.Clients.Streams[0].Picture
	fault := int(r.Fault.At.Sub(p.From) / p.Step.Duration())
	copy(p.Good[fault:], []int{3, 0, 0, 37})
	r.Timeline = []Moment{{At: r.Fault.At.Add(4 * time.Second), Kind: Other}} // it widens the close-up
	r.Clients.Streams[0].Picture.Good = p.Good[:fault+50]
	if _, to, _ := r.closeUp(r.Fault.At, time.Time{}); to.After(r.Fault.At.Add(time.Second)) {
		t.Errorf("the close-up goes on until %v, long after the last request", to)
	}
	pictures := r.pictures()
	for _, s := range pictures[0].Drawings[0].Shapes {
		if s.Class == "good" && math.Abs(s.H-closeUpHeight) > 0.01 {
			t.Errorf("a column without a loss isn't full: %+v", s)
		}
	}
	if got, want := pictures[0].Legend(), []symbol{symbols[0], symbols[2]}; !slices.Equal(got, want) {
		t.Errorf("the legend is %v, want %v", got, want)
	}
	page := pageOf(t, r)
	legends, axes := strings.Count(page, `<ul class="key">`), strings.Count(page, ">100%</text>")
	if legends != len(pictures) || axes != len(pictures)*len(sizes) {
		t.Error("a picture lacks its legend or its axis")
	}
}

// checkBalanced checks that the page closes all its elements.
func checkBalanced(t *testing.T, page string) {
	t.Helper()
	from := strings.Index(page, "<main>")
	to := strings.Index(page, "</body>")
	body := page[from:to]
	decoder := xml.NewDecoder(strings.NewReader(body))
	decoder.Entity = xml.HTMLEntity
	for {
		_, err := decoder.Token()
		if err == io.EOF {
			return
		}
		if err != nil {
			t.Fatalf("the page is broken: %v", err)
		}
	}
}

package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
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

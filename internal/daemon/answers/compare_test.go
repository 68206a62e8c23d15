package answers

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

var (
	now   = time.Date(2027, 1, 10, 0, 0, 0, 0, time.UTC)
	pages = []config.Page{{ID: "shop", Label: "https://shop.example.org/", Host: "shop.example.org"}}
)

// played returns the schedule of a node after one round for each result.
func played(results ...Result) *Schedule {
	s := new(Schedule)
	s.Configure(now, pages)
	for _, r := range results {
		r.Page = pages[0].ID
		at := s.began.Add(usualPause)
		s.Advance(at, nil)
		s.Finish(at, []Result{r}, []Report{{}})
	}
	return s
}

// statuses takes one letter for each round: o for 200, e for 503, n for 404, and anything else for no response.
func statuses(rounds string) Report {
	var results []Result
	for _, letter := range rounds {
		results = append(results, Result{Status: map[rune]int{'o': 200, 'e': 503, 'n': 404}[letter]})
	}
	return played(results...).Report()
}

func confirmed(one, other Report) Fault {
	for _, d := range Compare(now, pages, one, other) {
		if d.Confirmed {
			return d.Fault
		}
	}
	return 0
}

func TestOnlyErrorsInTheSameRoundsDiffer(t *testing.T) {
	for name, test := range map[string]struct {
		backup, master string
		differs, doubt bool
	}{
		"no backends":                 {"oeeeee", "oooooo", true, false},
		"the master has no such page": {"eeeee", "nnnnn", true, false},
		"the master is a round ahead": {"eeeee", "oooooo", true, false},
		"the master failed once":      {"eeeeeee", "ooooeoo", true, false},
		"the last request timed out":  {"eeeeee-", "ooooooo", true, true},
		"not for long enough":         {"ooeeee", "oooooo", false, true},
		"one failed request":          {"ooooeo", "oooooo", false, false},
		"some requests fail":          {"eeeoee", "oooooo", false, true},
		"repaired":                    {"eeeeeeo", "ooooooo", false, false},
		"a shared fault":              {"eeeeee", "eeeeee", false, false},
		"the master noticed later":    {"oeeeeee", "ooooeee", false, false},
		"the master's good are older": {"-----eeeee", "ooooo-----", false, false},
		"the master's are stale":      {"eeeeeeee", "oooooo", false, false},
		"the master doesn't report":   {"eeeeee", "", false, false},
		"the master doesn't respond":  {"eeeeee", "------", false, false},
		"the backup doesn't respond":  {"------", "oooooo", false, false},
		"a client error":              {"nnnnnn", "oooooo", false, false},
	} {
		backup, master := statuses(test.backup), statuses(test.master)
		differs, doubt := confirmed(backup, master) == ServerError, InDoubt(now, pages, backup, master)
		if differs != test.differs || doubt != test.doubt || confirmed(master, backup) != 0 {
			t.Errorf("%s: differs is %t and doubt is %t, want %+v", name, differs, doubt, test)
		}
	}
}

func certificate(days time.Duration, names ...string) peermsg.Certificate {
	return peermsg.Certificate{Expires: now.Add(days * day).Unix(), Names: hindrance.NamesOf(names...)}
}

func presenting(c peermsg.Certificate, rounds int) []Result {
	return slices.Repeat([]Result{{Status: 200, Certificate: c}}, rounds)
}

func TestCertificatesDifferIfClientsWouldNotice(t *testing.T) {
	selfSigned := func(c peermsg.Certificate) peermsg.Certificate { c.SelfSigned = true; return c }
	cut := func(c peermsg.Certificate) peermsg.Certificate { c.More = true; return c }
	fitting := func(c peermsg.Certificate) peermsg.Certificate { c.FitsHost = true; return c }
	const api, shop = "api.example.org", "shop.example.org"
	for name, test := range map[string]struct {
		backup, master peermsg.Certificate
		want           Fault
	}{
		"renewed on the master": {certificate(29, shop), certificate(90, shop), 0},
		"expiring":              {certificate(13, shop), certificate(73, shop), Expiring},
		"expired":               {certificate(-1, shop), certificate(59, shop), Expired},
		"both short-lived":      {certificate(2, shop), certificate(6, shop), 0},
		"both expired":          {certificate(-9, api), certificate(-1, shop), 0},
		"a missing name":        {certificate(60, shop), certificate(60, api, shop), MissingName},
		"an extra name":         {certificate(60, api, shop), certificate(60, shop), 0},
		"a wildcard":            {certificate(60, "*.example.org"), certificate(60, api, shop), 0},
		"too deep for it":       {certificate(60, "*.example.org"), certificate(60, "a."+shop), MissingName},
		"no wildcard":           {certificate(60, shop), certificate(60, "*.example.org"), MissingName},
		"left out":              {cut(certificate(60, api)), certificate(60, shop), 0},
		"not among those left":  {cut(certificate(60, shop)), certificate(60, api), MissingName},
		"the URL's host":        {cut(certificate(60, api)), fitting(cut(certificate(60, api))), MissingName},
		"both generated":        {selfSigned(certificate(60, "a.default")), selfSigned(certificate(60, "b.default")), 0},
		"one generated":         {selfSigned(certificate(60, "a.default")), certificate(60, shop), MissingName},
		"no TLS on the backup":  {peermsg.Certificate{}, certificate(60, shop), 0},
	} {
		backup, master := played(presenting(test.backup, 6)...), played(presenting(test.master, 6)...)
		if got := confirmed(backup.Report(), master.Report()); got != test.want {
			t.Errorf("%s: the fault is %d, want %d", name, got, test.want)
		}
	}
}

func TestANewCertificateHasTimeToReachTheBackup(t *testing.T) {
	old, next := certificate(30, "a.example.org"), certificate(90, "a.example.org", "b.example.org")
	for rounds, want := range map[int]bool{2: true, 3: false} { // a minute apart
		backup := played(presenting(old, 1+rounds)...).Report()
		master := played(append(presenting(old, 1), presenting(next, rounds)...)...).Report()
		if all := Compare(now, pages, backup, master); len(all) != 1 || all[0].MayBeRollout() != want {
			t.Errorf("after %d rounds, the differences are %+v", rounds, all)
		}
	}
}

func TestANodeOnlyJoinsARoundThatHasJustBegun(t *testing.T) {
	for begun, want := range map[int64]int64{2: 2, 3: 3, 9: 10} {
		s := played(Result{}, Result{})
		s.Advance(s.began.Add(time.Second), []Report{{Rounds: peermsg.Rounds{Begun: begun}}})
		if got := s.Report().Begun; got != want {
			t.Errorf("after round 2, a node that hears of round %d is in round %d, want %d", begun, got, want)
		}
	}
}

package vrrp

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const conformance = "../docs/development/vrrp-conformance.md"

// rules returns the rows of the conformance tables by their number.
func rules(t *testing.T) map[int]string {
	t.Helper()
	text, err := os.ReadFile(conformance)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[int]string{}
	numberedRow := regexp.MustCompile(`(?m)^\| (\d+) \|.*$`)
	for _, m := range numberedRow.FindAllSubmatch(text, -1) {
		number, err := strconv.Atoi(string(m[1]))
		if err != nil {
			t.Fatal(err)
		}
		if rows[number] != "" {
			t.Errorf("rule %d is there twice", number)
		}
		rows[number] = string(m[0])
	}
	return rows
}

// sections returns the sections of RFCs at the start of a text: "9568 7.2", "9568 7.3" and
// "3768 7.1" for "9568 7.2, 7.3, 3768 7.1".
func sections(text string) (all []string) {
	rfc := ""
	for part := range strings.SplitSeq(strings.TrimSpace(text), ", ") {
		if number, section, namesRFC := strings.Cut(part, " "); namesRFC {
			rfc, part = number, section
		}
		all = append(all, rfc+" "+part)
	}
	return all
}

// deviations returns the sections of RFCs that docs/development/deviations.md mentions.
func deviations(t *testing.T) map[string]bool {
	t.Helper()
	text, err := os.ReadFile("../docs/development/deviations.md")
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	rowWithSections := regexp.MustCompile(`(?m)^\| (\d{4} [^:|]+):`)
	for _, m := range rowWithSections.FindAllSubmatch(text, -1) {
		for _, section := range sections(string(m[1])) {
			known[section] = true
		}
	}
	return known
}

// Every rule has a test, or is an intentional deviation that docs/development/deviations.md explains.
func TestEveryRuleIsProvedOrADeviation(t *testing.T) {
	rows := rules(t)
	explained := deviations(t)
	for number := 1; number <= len(rows); number++ {
		row := rows[number]
		tested := strings.Contains(row, "`Test")
		deviates := strings.Contains(row, "deviation")
		if row == "" {
			t.Errorf("rule %d is missing", number)
		} else if !tested && !deviates {
			t.Errorf("rule %d has neither a test nor a deviation: %s", number, row)
		}
		if !deviates {
			continue
		}
		const sourceColumn = 3
		cells := strings.Split(row, "|")
		isExplained := func(s string) bool { return explained[s] }
		cited := sections(cells[sourceColumn])
		if !slices.ContainsFunc(cited, isExplained) {
			t.Errorf("rule %d is a deviation of which docs/development/deviations.md has no row: %s", number, row)
		}
	}
	if len(rows) < 70 {
		t.Errorf("there are %d rules, want 70 at least", len(rows))
	}
}

// docs/reference/vrrp.md explains every drop reason.
func TestDropReasonsAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../docs/reference/vrrp.md")
	if err != nil {
		t.Fatal(err)
	}
	for r := Accepted + 1; r < dropReasons; r++ {
		name := regexp.QuoteMeta(r.String())
		inFirstCell := regexp.MustCompile(`(?m)^\|[^|]*\b` + name + `\b`)
		if !inFirstCell.Match(text) {
			t.Errorf("docs/reference/vrrp.md does not explain %q", r)
		}
	}
}

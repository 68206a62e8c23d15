package imported

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// allowance is what the test allows for an entry in the manual's list of differences.
type allowance struct {
	name string // in the manual
	// note is a part of the note by which the report names the difference in a row. It is empty if the difference
	// comes from no line of the file.
	note string
	// rows selects the rows for a difference without a note. Nil means all.
	rows func(row) bool
	// hide removes the difference from a service. It is nil if the tables must be equal.
	hide func(*ipvsctl.Service)
	// onlyAtStart limits hide to the first event. unseen is true if no event shows the difference.
	onlyAtStart, unseen bool
}

// The differences to which the test refers elsewhere.
const (
	timesOfChecks = "unusual check timers"
	removedServer = "a reload removes a server"
	lostQuorum    = "a lost quorum"
	someInhibited = "inhibit for some servers"
	unheldAddress = "an address without an instance"
)

func hideService(s *ipvsctl.Service) { *s = ipvsctl.Service{} }
func hideServers(s *ipvsctl.Service) { s.Dests = nil }
func hideMask(s *ipvsctl.Service)    { s.PersistencePrefix = 0 }

// hideInServers returns a function that changes each server of a service.
func hideInServers(change func(*ipvsctl.Dest)) func(*ipvsctl.Service) {
	return func(s *ipvsctl.Service) {
		for i := range s.Dests {
			change(&s.Dests[i])
		}
	}
}

var (
	hideWeights = hideInServers(func(d *ipvsctl.Dest) { d.Weight = 1 })
	hidePorts   = hideInServers(func(d *ipvsctl.Dest) { d.Key.Port = 0 })
	hideMethods = hideInServers(func(d *ipvsctl.Dest) { d.Forward, d.Tunnel = 0, ipvsctl.Tunnel{} })
)

// hideAddedServer removes the server that a reload adds, if the sorry server is in use.
func hideAddedServer(s *ipvsctl.Service) {
	is := func(server string) func(ipvsctl.Dest) bool {
		return func(d ipvsctl.Dest) bool {
			return slices.Contains([]string{server, inIPv6(server)}, d.Key.Address.String())
		}
	}
	if slices.ContainsFunc(s.Dests, is(sorryServer)) {
		s.Dests = slices.DeleteFunc(s.Dests, is(steadyServer))
	}
}

var allowances = []allowance{
	{name: "several methods", note: "but a service has only one", hide: hideMethods},
	{name: "the director on another port", note: `became "local", the director`, hide: hidePorts},
	{name: "a real server as the sorry server", note: "it is also a real server", hide: hideServers},
	{name: "a repeated virtual server", note: "its virtual_server repeats", hide: hideServers},
	{name: "wrong thresholds", note: "lthreshold above", hide: hideServers},
	{name: "a firewall mark", note: "which addresses and ports have the mark", hide: func(s *ipvsctl.Service) {
		if s.Key.FWMark != 0 {
			hideService(s)
		}
	}},
	{name: "leftovers from the sample config", note: "is from the sample file", hide: hideService},
	{name: unheldAddress, note: "belongs to no vrrp_instance"},
	{name: "a mask without leading bits", note: "a mask needs 1 to 32", hide: hideMask},
	{name: "a persistence mask on a group", note: "ignores the mask for a group", hide: hideMask},
	{name: "large weights", note: "were divided by", hide: hideWeights},
	{name: "hysteresis at startup", note: "does not count at the start", hide: hideServers, onlyAtStart: true},
	{name: "too much hysteresis", note: "never reaches the quorum", hide: hideServers},
	{name: timesOfChecks, note: "became "},
	{name: someInhibited, note: "applies to a whole service"},
	{name: "the sorry server of a web pool", note: "where keepalived cuts them", unseen: true},
	{name: "an inhibited sorry server", note: "although it is inhibited", unseen: true},
	{name: "weight 0 with persistence", note: "expire_quiescent_template", unseen: true}, // see sticky_linux_test.go
	{
		name: "weight 0 with a hash",
		rows: func(r row) bool { return !strings.HasPrefix(r.name, "lvs_sched") }, // those test the flags
		hide: func(s *ipvsctl.Service) { s.Flags |= ipvsctl.SchedFlag1 },
	},
	{
		name: "high weights with sh",
		rows: func(r row) bool {
			return strings.HasPrefix(r.name, "weight") && slices.Contains(r.lines, "lvs_sched sh")
		},
		hide: hideWeights,
	},
	{
		name: "ops without a scheduler",
		rows: func(r row) bool { return strings.HasPrefix(r.name, "ops with UDP") },
		hide: func(s *ipvsctl.Service) { s.Scheduler = "" },
	},
	{name: "a reload adds a server", hide: hideAddedServer},
	{name: lostQuorum},
	{name: removedServer},
}

// appliesTo reports whether a row with some notes may have the difference.
func (a allowance) appliesTo(r row, notes []keepalived.Note) bool {
	if a.note != "" {
		return a.explains(notes) != nil
	}
	return a.rows == nil || a.rows(r)
}

var timeKeyword = regexp.MustCompile(`^(retry|delay_|connect_)`)

// explains returns the notes that name the difference.
func (a allowance) explains(notes []keepalived.Note) (found []keepalived.Note) {
	for _, n := range notes {
		matches := a.note != "" && strings.Contains(n.Text, a.note)
		if a.name == timesOfChecks { // other notes have the same word
			matches = matches && timeKeyword.MatchString(n.About[0])
		}
		if matches {
			found = append(found, n)
		}
	}
	return found
}

// The manual and the test have the same list, and the report has each entry under the heading that the manual names.
// A "to do" names an address, a mark or a line of the service.
func TestDifferencesOfVirtualServersAreListed(t *testing.T) {
	page := testenv.Page(t, "docs/reference/keepalived.md")
	_, section, _ := strings.Cut(page, "\n## Virtual servers\n")
	section, _, _ = strings.Cut(section, "\n## ")
	entry := regexp.MustCompile(`(?m)^\| \*\*(.+?)\*\*.* \| (to do|different|none) \|$`)
	entries := entry.FindAllStringSubmatch(section, -1)
	if len(entries) != len(allowances) {
		t.Fatalf("the manual lists %d differences, and the test %d", len(entries), len(allowances))
	}
	notes := importRows(t, generateRows()).Notes
	headings := map[keepalived.Kind]string{keepalived.Do: "to do", keepalived.Differs: "different"}
	for i, a := range allowances {
		name, heading := entries[i][1], entries[i][2]
		found := a.explains(notes)
		if name != a.name || (heading == "none") != (len(found) == 0) {
			t.Errorf("the manual has %q with %q, and the test %q with %d notes", name, heading, a.name, len(found))
		}
		for _, n := range found {
			namesPlace := regexp.MustCompile(`\d\.\d|::|fwmark \d|group G`).MatchString(n.About[0] + n.Text)
			if headings[n.Kind] != heading || (n.Kind == keepalived.Do && !namesPlace) {
				t.Errorf("%s: the manual says %q, but the report has under %q: %v", name, heading, n.Kind, n)
			}
		}
	}
}

// Each sentence about keepalived that the import can write for a virtual server occurs in the generated file. So
// TestImportedVirtualServers checks that the result, which follows the sentence, behaves like keepalived.
func TestEachClaimAboutVirtualServersIsGenerated(t *testing.T) {
	testenv.HostOnly(t) // the guest has no source code
	notes := importRows(t, generateRows()).Notes
	for _, name := range []string{"service", "settings", "server", "forward", "pool", "sample", "check"} {
		path := testenv.Path(t, "internal/config/keepalived/"+name+".go")
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		testenv.Must(t, err)
		for _, claim := range claimsIn(file) {
			quoted := regexp.QuoteMeta(claim)
			pattern := regexp.MustCompile(regexp.MustCompile(`%[dsv]`).ReplaceAllString(quoted, ".+"))
			if !slices.ContainsFunc(notes, func(n keepalived.Note) bool { return pattern.MatchString(n.Text) }) {
				t.Errorf("no row has the note %q", claim)
			}
		}
	}
}

// claimsIn returns the strings about keepalived that a file passes to the functions for notes.
func claimsIn(file *ast.File) (claims []string) {
	for node := range ast.Preorder(file) {
		call, isCall := node.(*ast.CallExpr)
		if !isCall {
			continue
		}
		method, isMethod := call.Fun.(*ast.SelectorExpr)
		if !isMethod || (method.Sel.Name != "todo" && method.Sel.Name != "differs") {
			continue
		}
		for part := range ast.Preorder(call) {
			if literal, ok := part.(*ast.BasicLit); ok && strings.Contains(literal.Value, "keepalived") {
				text, _ := strconv.Unquote(literal.Value) // it has been parsed
				claims = append(claims, text)
			}
		}
	}
	return claims
}

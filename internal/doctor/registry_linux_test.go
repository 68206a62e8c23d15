package doctor

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// fault is a fault on an otherwise healthy host, caused on a real kernel.
type fault struct {
	name string
	host hostMaker
	mode string      // the argument of host; usually a mode of configText
	make func(*ward) // causes the fault
	// want has the IDs of the expected findings in order. It is empty if the host is healthy.
	want []string
	// title is the title of the first finding, evidence a part of its evidence.
	title, evidence string
}

// playAll plays faults that need no ip_vs.
func playAll(t *testing.T, faults []fault) {
	t.Helper()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			w := f.host(t, f.mode)
			w.withoutIPVS = true
			f.play(w)
		})
	}
}

var (
	// transient matches the commands whose effect ends at a reboot, and lasting the texts that say how to keep it.
	transient = regexp.MustCompile(`sysctl -w|nft insert|tables.* -I|modprobe |realserver apply|` +
		`ip( -6)? (link set|route (add|change|replace))`)
	lasting = regexp.MustCompile(`/etc/|each (start|boot)|network configuration|your firewall config`)
)

func (f fault) play(w *ward) {
	t := w.t
	f.make(w)
	found := w.expectFindings(f.want...)
	if len(found) == 0 {
		return
	}
	if found[0].Title != f.title || !strings.Contains(found[0].Evidence, f.evidence) {
		t.Errorf("title = %q, evidence = %q, want %q and %q", found[0].Title, found[0].Evidence, f.title, f.evidence)
	}
	for _, finding := range found {
		if transient.MatchString(finding.Remedy) && !lasting.MatchString(finding.Remedy) {
			t.Errorf("the remedy of %s ends at a reboot: %s", finding.ID, finding.Remedy)
		}
		if finding.Evidence == "" || finding.Consequence == "" || finding.Remedy == "" {
			t.Errorf("%s lacks evidence, consequence or remedy: %+v", finding.ID, finding)
		}
	}
	w.checkRemedies(found)
}

// clusterFaults is the file with the tests of faults that need a whole cluster.
const clusterFaults = "../../test/stories/doctor_linux_test.go"

// Every kind of finding has a test that causes the fault on a real kernel.
func TestEveryKindHasATestThatMakesTheFault(t *testing.T) {
	if _, err := os.Stat("../../go.mod"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this test binary runs outside the source tree")
	}
	made := slices.Concat(literals(t, clusterFaults), literals(t, "reach_linux_test.go"))
	allFaults := slices.Concat(
		hostFaults, ipv6Faults, anycastFaults, clientPortFaults, gapFaults, firewallFaults, connectionFaults,
		segmentFaults, machineFaults, kernelFaults, markFaults, ipvsFaults, networkFaults, bridgeFaults,
	)
	for _, f := range allFaults {
		made = append(made, f.want...)
	}
	for _, k := range Kinds() {
		if !slices.Contains(made, k.ID) {
			t.Errorf("no test makes the fault %s", k.ID)
		}
	}
}

// The status advises the doctor, so the doctor must advise neither. Only on a real server does it find more.
func TestNoRemedyLeadsInACircle(t *testing.T) {
	if _, err := os.Stat("../../go.mod"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this test binary runs outside the source tree")
	}
	circular := regexp.MustCompile(`haldir (doctor|status)`)
	onward := regexp.MustCompile(`haldir doctor on (that )?real server`)
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, text := range literals(t, name) {
			if text != examineDirector && circular.MatchString(onward.ReplaceAllString(text, "")) {
				t.Errorf("%s has the advice %q", name, text)
			}
		}
	}
}

// literals returns the string literals in a Go file.
func literals(t *testing.T, name string) []string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filepath.FromSlash(name), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var list []string
	ast.Inspect(file, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			if text, err := strconv.Unquote(lit.Value); err == nil {
				list = append(list, text)
			}
		}
		return true
	})
	return list
}

package e2e

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// nodeFiles has the files of /etc/keepalived for each host.
type nodeFiles = map[string]map[string]string

// unfitCases are kinds of configuration with which haldir and keepalived drop each other's adverts.
var unfitCases = []importCase{
	{name: "AH", inside: "version 2\nadvert_int 1\nauthentication {\nauth_type AH\nauth_pass secret\n}\n"},
	{
		name:   "password that is cut in a letter",
		inside: "version 2\nadvert_int 1\nauthentication {\nauth_type PASS\nauth_pass 1234567ä\n}\n",
	},
	{
		name: "old checksums",
		inside: "old_unicast_checksum\n" +
			"unicast_src_ip {192.0.2.11|192.0.2.12}\n" +
			"unicast_peer {\n" +
			"{192.0.2.12|192.0.2.11}\n" +
			"}\n",
	},
}

// warning matches the notes which say that a pair has two masters if it switches as it is.
var warning = regexp.MustCompile(`cannot switch node by node|on all nodes before you switch`)

// TestMixedPairs runs each configuration of the tests with keepalived on one node, and its import on the other. They
// must elect one master, unless the report warns. A warning must be true too.
func TestMixedPairs(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	for _, program := range []string{"keepalived", "killall"} {
		testenv.Program(t, "keepalived", program)
	}
	configurations := filesOfTestData(t)
	for _, c := range slices.Concat(importCases, unfitCases) {
		if c.name != "pidof" { // keepalived never leaves its fault state
			configurations[c.name] = c.files()
		}
	}
	var all sync.WaitGroup
	slots := make(chan struct{}, 20) // the hosts mostly wait
	for name, files := range configurations {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { electInBothOrders(t, files) })
		})
	}
	all.Wait()
}

// electInBothOrders runs haldir on each of the nodes in turn.
func electInBothOrders(t *testing.T, files nodeFiles) {
	warned, split := false, false
	for ours := range 2 {
		t.Run(fmt.Sprint("haldir on lvs", ours+1), func(t *testing.T) {
			m := startMixedPair(t, files, ours)
			warned = warning.MatchString(m.toDo)
			twoMasters := m.awaitElection(warned)
			split = split || twoMasters
		})
	}
	if warned && !split {
		t.Error("the report warns, but there is one master in both orders")
	}
}

// toTestNetwork adapts the names and addresses of nodes in the test data to the hosts of a pair.
var toTestNetwork = strings.NewReplacer(
	"bond0.1001", "eth0",
	"alpha", "lvs1",
	"beta", "lvs2",
	"192.0.2.31", "192.0.2.11",
	"192.0.2.32", "192.0.2.12",
	"192.0.2.1\n", "{192.0.2.11|192.0.2.12}\n",
	"192.0.2.2\n", "{192.0.2.12|192.0.2.11}\n",
	"198.51.100.21", "{198.51.100.11|198.51.100.12}",
	"198.51.100.22", "{198.51.100.12|198.51.100.11}",
)

var priorityLine = regexp.MustCompile(`(?m)^ +priority \d+`)

// filesOfTestData returns the cases of package keepalived. If a case has no file for the second node, that node gets
// the file of the first, with a higher priority.
func filesOfTestData(t *testing.T) map[string]nodeFiles {
	raise := func(line string) string {
		number := strings.Fields(line)[1]
		priority, _ := strconv.Atoi(number)
		return fmt.Sprint("priority ", priority+10)
	}
	all := map[string]nodeFiles{}
	cases := os.DirFS("../../internal/config/keepalived/testdata/cases")
	err := fs.WalkDir(cases, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, file, _ := strings.Cut(path, "/")
		if all[name] == nil {
			all[name] = nodeFiles{"lvs1": {}, "lvs2": {}}
		}
		data, err := fs.ReadFile(cases, path)
		if err != nil {
			return err
		}
		text := toTestNetwork.Replace(string(data))
		first := alternatives.ReplaceAllString(text, "$1")
		second := alternatives.ReplaceAllString(text, "$2")
		files := all[name]
		files["lvs1"][file] = first
		files["lvs2"][file] = priorityLine.ReplaceAllStringFunc(second, raise)
		return nil
	})
	testenv.Must(t, err)
	for _, files := range all {
		if peer, exists := files["lvs1"]["keepalived.peer.conf"]; exists {
			files["lvs2"]["keepalived.conf"] = peer
		}
	}
	return all
}

// mixedPair is a pair with haldir on one host, and keepalived on the other.
type mixedPair struct {
	*testing.T
	haldir     *api.Client
	keepalived *host
	toDo       string // the first part of the report
}

// startMixedPair imports the files, and starts haldir on the host with the index ours.
func startMixedPair(t *testing.T, files nodeFiles, ours int) *mixedPair {
	p := newPair(t, "keepalived --dont-fork --log-console --no-syslog --vrrp", files)
	h := p.hosts[ours]
	other := p.hosts[1-ours]
	h.daemon = h.Daemon("haldir run --uptime 1h")

	// In /etc/keepalived, the import knows which scripts are missing.
	for node, own := range files {
		writeFile(t, filepath.Join(h.dir, node), own["keepalived.conf"], 0o600)
	}
	config, report := p.importOn(h, "/etc/keepalived/lvs1", "/etc/keepalived/lvs2")
	routers, _, _ := strings.Cut(config, "\n[[service]]") // this kernel may lack IPVS
	h.Write(testsite.ConfigPath, routers, 0o600)
	p.event("run both")
	p.event("start both")
	toDo, _, _ := strings.Cut(report, "Different from keepalived:")
	return &mixedPair{T: t, haldir: h.API(), keepalived: other, toDo: toDo}
}

// awaitElection waits until each virtual router has had one master and one backup for longer than a backup waits. If
// maySplit is set, it also accepts two masters, and then returns true.
func (m *mixedPair) awaitElection(maySplit bool) (split bool) {
	var status api.Status
	var states []string
	settled := awaitStable(5*time.Second, func() bool {
		before := states
		status, _ = m.haldir.Status(m.Context())
		states = statesOfPair(status, m.keepalived)
		split = slices.Equal(states, []string{"master+master"})
		elected := slices.Equal(states, []string{"backup+master"})
		toleratedSplit := split && maySplit
		acceptable := elected || toleratedSplit
		return acceptable && slices.Equal(states, before)
	})
	if !settled {
		m.Fatalf("the states are %q\n%s\n%s", states, status.Pair.Text, m.toDo)
	}
	blamesPort := strings.Contains(status.Pair.Text, "UDP port")
	if split && blamesPort && droppedAny(status) {
		m.Errorf("haldir drops adverts, but blames a port: %s", status.Pair.Text)
	}
	return split
}

func droppedAny(status api.Status) bool {
	return slices.ContainsFunc(status.Routers, func(r api.RouterStatus) bool {
		return len(r.Dropped) > 0
	})
}

// entering matches a change of state in the log of keepalived.
var entering = regexp.MustCompile(`\((\S+)\) Entering (\w+) STATE`)

// statesOfPair returns the combinations of states that the virtual routers have on the two nodes, such as
// "backup+master".
func statesOfPair(status api.Status, keepalived *host) []string {
	theirs := map[string]string{}
	log := strings.Join(keepalived.daemon.Log(), "\n")
	for _, change := range entering.FindAllStringSubmatch(log, -1) {
		name, state := change[1], change[2]
		theirs[name] = strings.ToLower(state)
	}
	combinations := map[string]bool{}
	for _, r := range status.Routers {
		ours := string(r.State)
		theirName := strings.TrimSuffix(r.Name, "/ipv6")
		other := theirs[theirName]
		alphabetical := min(ours, other) + "+" + max(ours, other)
		combinations[alphabetical] = true
	}
	return slices.Sorted(maps.Keys(combinations))
}

package repotest

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// domain packages do not depend on configuration, processes or each other.
var domain = []string{"vrrp", "arp", "ipvsctl", "healthcheck", "internal/linux/netif"}

// groups lists the folders from the bottom to the top. A package may import packages of its own group and of lower
// groups. A test may also import the helpers of tests, and compare its results with the desired state.
// A package belongs to the first folder that contains it.
var groups = []string{
	"internal/util",
	"internal/linux/osthread", "internal/linux/alarm", "internal/linux/capability", "internal/linux/memory",
	"internal/linux/nldump", "internal/linux/rawip",
	"internal/problems", "internal/script", "internal/secret", "internal/statefile", "internal/systemca",
	"vrrp", "arp", "ipvsctl", "healthcheck",
	"internal/vrrpstate", "internal/forwarding",
	"internal/hindrance", "internal/peermsg", "internal/supervisor", "internal/linux", "realserver", "internal/track",
	"internal/config", "internal/api", "internal/drill", "internal/doctor",
	"internal/daemon/policy", "internal/daemon/desired", "internal/preflight", "internal/daemon",
	"internal/testutil", "internal/lab", "internal/cli", "cmd", "test",
}

func groupOf(dir string) int {
	return slices.IndexFunc(groups, func(group string) bool { return under(dir, group) })
}

func TestImportsPointDownward(t *testing.T) {
	for _, f := range tree(t) {
		from := groupOf(f.dir)
		if from < 0 {
			t.Errorf("%s: package %s is in no group: move it into one", f.name, f.dir)
			continue
		}
		for _, p := range f.imports() {
			to, ours := strings.CutPrefix(p, module+"/")
			upward := ours && groupOf(to) > from
			allowed := f.test && under(to, "internal/testutil", "internal/daemon/desired")
			// That test needs the harness of the director, and compares its results with those of the commands.
			comparesOutputs := f.name == "internal/daemon/director/outputs_test.go" && to == "internal/cli"
			if upward && !allowed && !comparesOutputs {
				t.Errorf("%s imports %s, which is in a higher group", f.name, to)
			}
		}
	}
}

func TestDomainPackagesDoNotImportOneAnother(t *testing.T) {
	for _, f := range tree(t) {
		if f.test || !under(f.dir, domain...) {
			continue
		}
		for _, p := range f.imports() {
			to, ours := strings.CutPrefix(p, module+"/")
			if !ours || !under(to, domain...) {
				continue
			}
			containsFile := func(d string) bool { return under(f.dir, d) }
			own := slices.IndexFunc(domain, containsFile)
			if !under(to, domain[own]) {
				t.Errorf("%s imports %s: domain packages stand alone", f.name, to)
			}
		}
	}
}

// The packages that report the node's state depend on those that decide it, never the other way around.
func TestDecisionsDoNotImportReports(t *testing.T) {
	reports := []string{
		"internal/daemon/alertlog", "internal/daemon/notify", "internal/daemon/pairverdict", "internal/daemon/status",
		"internal/daemon/verdictwatch",
	}
	for _, f := range tree(t) {
		isComponent := strings.HasPrefix(f.dir, "internal/daemon/") && f.dir != "internal/daemon/director"
		if f.test || !isComponent || under(f.dir, reports...) {
			continue
		}
		for _, p := range f.imports() {
			if to := strings.TrimPrefix(p, module+"/"); under(to, reports...) {
				t.Errorf("%s imports %s, which reports: move what it needs to a lower package", f.name, to)
			}
		}
	}
}

// TestClockIsReadInLoopsOnly checks that pure functions get the time as an argument. Only loops read the clock.
func TestClockIsReadInLoopsOnly(t *testing.T) {
	loops := map[string]bool{
		"vrrp/loop.go":                           true,
		"vrrp/speaker.go":                        true,
		"vrrp/interface.go":                      true,
		"vrrp/timer.go":                          true,
		"arp/announcer.go":                       true,
		"healthcheck/runner.go":                  true,
		"healthcheck/once.go":                    true,
		"internal/drill/run.go":                  true,
		"internal/drill/guard.go":                true,
		"internal/drill/death.go":                true,
		"internal/drill/measure.go":              true,
		"internal/daemon/cleanup.go":             true,
		"internal/linux/memlock/memlock.go":      true,
		"internal/daemon/clientwatch/queues.go":  true,
		"internal/daemon/clientwatch/usage.go":   true,
		"internal/daemon/clientwatch/watcher.go": true,
		"internal/daemon/reach/traffic.go":       true,
	}
	shells := []string{
		"internal/lab", "test", "internal/supervisor", "internal/daemon/director", "internal/daemon/apply",
		"internal/daemon/speaker", "internal/daemon/checker", "internal/api", "internal/daemon/notify",
		"internal/linux/netif", "internal/api/journal", "internal/statefile",
		"ipvsctl/ipvsnl", "vrrp/vrrpsock", "vrrp/vrrptest", "realserver",
		"internal/drill/probe", "internal/util/syncx", "internal/linux/alarm", "internal/linux/memory",
		"internal/util/progress",
		"internal/testutil/testenv",
		"internal/daemon/handover", "internal/daemon/reload", "internal/daemon/pairsync",
	}
	pure := map[string]bool{
		"internal/daemon/director/roles.go":          true,
		"internal/daemon/director/removed_router.go": true,
		"internal/daemon/director/reconcile.go":      true,
		"internal/daemon/director/tracking.go":       true,
		"internal/daemon/director/lacks.go":          true,
		"internal/drill/probe/account.go":            true,
		"internal/supervisor/backoff.go":             true,
		"internal/linux/netif/address_plan.go":       true,
		"internal/daemon/pairsync/sync.go":           true,
	}
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Sleep", "Tick"}
	for _, f := range tree(t) {
		inShell := under(f.dir, shells...) && !pure[f.name]
		namedPackage := inShell || f.dir == "internal/cli"
		namedFile := loops[f.name] || strings.HasSuffix(f.name, "_linux.go")
		allowed := f.test || namedPackage || namedFile
		if where, reads := f.calls("time", clock...); reads && !allowed {
			t.Errorf("%s: the clock is read outside a loop; take the time as an argument", where)
		}
	}
}

func TestProgramsAreRunByNamedPackagesOnly(t *testing.T) {
	for _, f := range tree(t) {
		namedPackage := under(f.dir, "internal/supervisor", "internal/script", "internal/testutil", "internal/lab", "test")
		namedFile := f.name == "internal/daemon/run.go" || f.name == "internal/daemon/successor.go"
		if f.test || namedPackage || namedFile {
			continue
		}
		if slices.Contains(f.imports(), "os/exec") {
			t.Errorf("%s imports os/exec", f.name)
		}
	}
}

func TestSystemCallsAreMadeByNamedPackagesOnly(t *testing.T) {
	walled := []string{
		"golang.org/x/sys/unix", "github.com/vishvananda/netlink", "github.com/mdlayher/netlink",
		"github.com/mdlayher/genetlink", "github.com/mdlayher/packet", "github.com/mdlayher/arp",
		"github.com/vishvananda/netns",
	}
	allowed := []string{
		"vrrp/vrrpsock", "arp", "ipvsctl/ipvsnl", "internal/linux/netif", "internal/supervisor", "internal/testutil/testenv",
		"internal/testutil/testsite",
		"internal/script", "internal/linux/capability", "internal/peermsg", "internal/doctor/facts",
		"internal/linux/firewall", "internal/linux/nftrace", "internal/linux/fwmark", "internal/linux/snat",
		"internal/linux/forwardguard",
		"internal/linux/nldump", "internal/linux/nft", "internal/linux/rawip", "internal/linux/alarm",
		"internal/doctor/trace", "internal/linux/vipprobe", "healthcheck", "internal/api",
		"internal/drill/probe", "internal/drill/wire", "internal/linux/privilege", "internal/lab", "test",
		"internal/linux/relay", "internal/linux/tcpconn", "internal/linux/memlock", "internal/linux/pidfd",
		"internal/linux/conntrack", "internal/linux/connsync",
	}
	for _, f := range tree(t) {
		if f.test || under(f.dir, allowed...) {
			continue
		}
		for _, p := range f.imports() {
			if slices.Contains(walled, p) {
				t.Errorf("%s imports %s", f.name, p)
			}
		}
	}
}

// Other ways to list addresses do not retry a list that a concurrent change has interrupted, or read too much.
func TestOnlyNldumpListsAddressesAndSockets(t *testing.T) {
	for _, f := range tree(t) {
		if f.test || f.dir == "internal/linux/nldump" {
			continue
		}
		if where, lists := f.calls("net", "InterfaceAddrs"); lists {
			t.Errorf("%s: use package nldump", where)
		}
		if where, lists := f.calls("github.com/vishvananda/netlink", "AddrList", "SocketDiagTCP"); lists {
			t.Errorf("%s: use package nldump", where)
		}
	}
}

func TestOnlyCommandsEndTheProcess(t *testing.T) {
	for _, f := range tree(t) {
		mayExit := f.syntax.Name.Name == "main" || f.test
		if where, exits := f.calls("os", "Exit"); exits && !mayExit {
			t.Errorf("%s outside a command", where)
		}
		where, exits := f.calls("log", "Fatal", "Fatalf", "Fatalln", "Panic", "Panicf")
		if exits {
			t.Errorf("%s: return the error", where)
		}
	}
}

func TestOnePackageCommentEach(t *testing.T) {
	comments := make(map[string][]string)
	for _, f := range tree(t) {
		if f.test {
			continue
		}
		documented := comments[f.dir]
		if f.syntax.Doc != nil {
			documented = append(documented, f.name)
		}
		comments[f.dir] = documented // even if it is empty, so that the package is checked
	}
	for dir, documented := range comments {
		if len(documented) != 1 {
			t.Errorf("%s has %d package comments, want 1: %v", dir, len(documented), documented)
		}
	}
}

func TestFilesAreSmall(t *testing.T) {
	const most = 600
	for _, f := range tree(t) {
		if lines := bytes.Count(f.source, []byte("\n")); lines > most {
			t.Errorf("%s has %d lines, more than %d", f.name, lines, most)
		}
	}
}

func TestTestsDoNotSleep(t *testing.T) {
	files := tree(t)
	fake := make(map[string]bool) // packages whose tests run on fake time
	for _, f := range files {
		if slices.Contains(f.imports(), "testing/synctest") {
			fake[f.dir] = true
		}
	}
	for _, f := range files {
		if !f.test || fake[f.dir] {
			continue
		}
		if where, sleeps := f.calls("time", "Sleep"); sleeps {
			t.Errorf("%s in a test: wait for a condition, or use testing/synctest", where)
		}
	}
}

func TestNoPromisesOfLaterWork(t *testing.T) {
	// The words are split, so that this file does not contain them.
	promises := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "not " + "implemented"}
	for _, f := range tree(t) {
		for _, p := range promises {
			if bytes.Contains(f.source, []byte(p)) {
				t.Errorf("%s contains %q", f.name, p)
			}
		}
	}
}

func TestErrorsDoNotSayFailedTo(t *testing.T) {
	beginning := []byte(`"failed to`)
	for _, f := range tree(t) {
		if !f.test && bytes.Contains(f.source, beginning) {
			t.Errorf("%s: an error begins with what was being done, not with %q", f.name, "failed to")
		}
	}
}

package healthcheck

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestExec(t *testing.T) {
	testenv.Root(t)
	address := netip.MustParseAddrPort("[2001:db8::1]:80")
	sh := func(text string) Exec { return Exec{Command: []string{"/bin/sh", "-c", text}} }
	tests := []struct {
		name    string
		spec    Exec
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "success",
			spec:    sh("echo all is well; echo more"),
			outcome: Pass,
			reason:  ReasonAnswered,
			detail:  "all is well",
		},
		{
			name:    "arguments",
			spec:    Exec{Command: []string{"/bin/sh", "-c", `test "$1" = '$x "y'`, "sh", `$x "y`}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "address",
			spec:    sh(`test "$HALDIR_ADDRESS $HALDIR_PORT" = "2001:db8::1 80"`),
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "nobody by default",
			spec:    sh(`test "$(/usr/bin/id -un)" = nobody`),
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "another user",
			spec:    Exec{Command: []string{"/bin/sh", "-c", `test "$(/usr/bin/id -un)" = daemon`}, User: "daemon"},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "status",
			spec:    sh("echo no luck >&2; exit 3"),
			outcome: Fail,
			reason:  ReasonExit,
			detail:  "exit status 3: no luck",
		},
		{
			name:    "signal",
			spec:    sh("kill -SEGV $$"),
			outcome: Fail,
			reason:  ReasonExit,
			detail:  "segmentation fault",
		},
		{
			name:    "hang",
			spec:    sh(`trap "" TERM; echo slow; /bin/sleep 1000`),
			outcome: Fail,
			reason:  ReasonTimeout,
			detail:  "killed: slow",
		},
		{
			name:    "flood of controls",
			spec:    sh(`while :; do printf '\033[31m'; done`),
			outcome: Fail,
			reason:  ReasonTimeout,
			detail:  "killed: .[31m",
		},
		{
			name:    "missing",
			spec:    Exec{Command: []string{"/does/not/exist"}},
			outcome: Inconclusive,
			reason:  ReasonCannot,
			detail:  "no such file",
		},
		{
			name:    "unknown user",
			spec:    Exec{Command: []string{"/bin/true"}, User: "nobody-of-that-name"},
			outcome: Inconclusive,
			reason:  ReasonCannot,
			detail:  "unknown user",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, tt.spec, address, tt.outcome, tt.reason, tt.detail)
		})
	}
	shares := map[string]Share{
		"exit 0":   {},
		"exit 2":   Percent(0),
		"exit 77":  Percent(75),
		"exit 102": Percent(100),
		"exit 255": Percent(253),
	}
	for text, share := range shares {
		spec := sh("echo said; " + text)
		spec.ExitWeight = true
		got := probe(t, spec, address, patient)
		wantResult(t, got, Pass, ReasonAnswered, "said")
		if got.Share != share {
			t.Errorf("%s: share %+v, want %+v", text, got.Share, share)
		}
	}
	weighs := sh("exit 1")
	weighs.ExitWeight = true
	expect(t, weighs, address, Fail, ReasonExit, "exit status 1")
	invalid := []Exec{
		{},
		{Command: []string{"true"}},
		{Command: []string{"/bin/a\x00"}},
		{Command: []string{"/a"}, User: "a:b"},
	}
	for _, spec := range invalid {
		if _, err := spec.checker(); err == nil {
			t.Errorf("%+v is accepted", spec)
		}
	}
}

func TestOnlyIfSafeRunsNoProgramThatOthersCanChange(t *testing.T) {
	testenv.Root(t)
	program := filepath.Join(t.TempDir(), "check")
	testenv.Must(t, os.WriteFile(program, []byte("#!/bin/sh\n"), 0o755))
	testenv.Must(t, os.Chown(program, 1, 1))
	check, err := Exec{Command: []string{program}, User: "root"}.checker()
	testenv.Must(t, err)

	got := check(t.Context(), time.Now(), Target{OnlyIfSafe: true})
	wantResult(t, got, Inconclusive, ReasonCannot, "users other than root can modify it")
}

func TestAsRootOnlyIfSafeRefusesOnlyRoot(t *testing.T) {
	testenv.Root(t)
	program := filepath.Join(t.TempDir(), "check")
	testenv.Must(t, os.Chmod(filepath.Dir(filepath.Dir(program)), 0o755))
	testenv.Must(t, os.WriteFile(program, []byte("#!/bin/sh\nexit 1\n"), 0o755))
	testenv.Must(t, os.Chown(program, 1, 1))
	runAs := func(user string) Result {
		check, err := Exec{Command: []string{program}, User: user}.checker()
		testenv.Must(t, err)
		return check(t.Context(), time.Now(), Target{AsRootOnlyIfSafe: true})
	}
	wantResult(t, runAs("nobody"), Fail, ReasonExit, "exit status 1")
	wantResult(t, runAs("root"), Inconclusive, ReasonCannot, "users other than root can modify it")
}

func TestProgramThatOthersCanChangeDoesNotRunAsRoot(t *testing.T) {
	testenv.Root(t)
	program := filepath.Join(t.TempDir(), "check")
	testenv.Must(t, os.Chmod(filepath.Dir(filepath.Dir(program)), 0o755))
	testenv.Must(t, os.WriteFile(program, nil, 0o755))
	testenv.Must(t, os.Chown(program, 1, 1))
	commands := [][]string{
		{program},
		{"/bin/sh", program},
		{"/bin/sh", "-c", "case a in b) exec /missing;; a) exec " + program + ` "$@";; esac`, "sh"},
	}
	for _, command := range commands {
		check, err := Exec{Command: command, User: "root"}.checker()
		testenv.Must(t, err)
		run := func(text string) Result {
			testenv.Must(t, os.WriteFile(program, []byte("#!/bin/sh\n"+text), 0o755))
			return check(t.Context(), time.Now(), Target{})
		}
		// A script that needs root must not empty the pool, but one that doesn't must still find a dead server.
		wantResult(t, run(`[ "$(id -u)" = 0 ]`), Inconclusive, ReasonCannot, "fails without root")
		wantResult(t, run("id -un"), Pass, ReasonAnswered, "nobody")
		wantResult(t, run("exit 1"), Fail, ReasonExit, "exit status 1")
	}

	safe, err := Exec{Command: []string{"/bin/sh", "-c", "exec /usr/bin/env id -un"}, User: "root"}.checker()
	testenv.Must(t, err)
	wantResult(t, safe(t.Context(), time.Now(), Target{}), Pass, ReasonAnswered, "root")
}

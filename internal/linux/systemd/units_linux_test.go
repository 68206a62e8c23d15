package systemd

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// inside is set in a mount namespace with a service manager of its own.
const inside = "HALDIR_TEST_SYSTEMD"

// manager starts a service manager in a new mount namespace, and then the tests in there.
const manager = `set -e
mount -t tmpfs tmpfs /run; mkdir -p /run/systemd/system /run/user/0 /run/config/systemd/user
mount -t tmpfs tmpfs /sys/fs/cgroup; mkdir /sys/fs/cgroup/systemd
mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd
own=/sys/fs/cgroup/systemd/haldir-$$; mkdir $own; echo $$ >$own/cgroup.procs
export XDG_RUNTIME_DIR=/run/user/0 XDG_CONFIG_HOME=/run/config
printf '[Service]\nExecStart=/bin/sleep 1000\n' >/run/config/systemd/user/good.service
printf '[Service]\nExecStart=/bin/sleep 1000\n[Install]\nWantedBy=default.target\n' >/run/config/systemd/user/boot.service
printf '[Service]\nType=oneshot\nExecStart=/bin/false\n' >/run/config/systemd/user/bad.service
printf '[Unit]\nWants=good.service part.service\n' >/run/config/systemd/user/all.target
printf '[Unit]\nPartOf=all.target\n[Service]\nExecStart=/bin/sleep 1000\n' >/run/config/systemd/user/part.service
printf '[Timer]\nOnActiveSec=1h\n' >/run/config/systemd/user/good.timer
cd /run/config/systemd/user
printf '[Service]\nExecStart=/bin/false\n' >dies.service
printf '[Service]\nExecStart=/bin/false\nRestart=on-failure\nRestartSec=1h\n' >waits.service
printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=/bin/sleep 0.3\nRestart=always\nRestartSec=0\n' >loops.service
printf '[Unit]\nConditionPathExists=/missing\n[Service]\nExecStart=/bin/sleep 1000\n' >skipped.service
printf '[Service]\nType=oneshot\nExecStart=/bin/true\n' >once.service
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n' >remains.service
printf '[Service]\nType=forking\nGuessMainPID=no\nRemainAfterExit=yes\nExecStart=/bin/sh -c "test -e /run/broken && exit; sleep 1000 & echo $$! >/run/init.pid"\n' >init.service
printf '[Service]\nType=forking\nGuessMainPID=no\nRemainAfterExit=yes\nExecStart=/bin/true\nExecReload=/bin/true\n' >setup.service
printf '[Service]\nRemainAfterExit=yes\nExecStart=/bin/sleep 0.3\n' >simple-setup.service
cd -
/lib/systemd/systemd --user >/run/systemd.log 2>&1 & systemd=$!
until [ -S /run/user/0/systemd/private ]; do kill -0 $systemd; done
systemctl --user enable boot.service 2>/dev/null
set +e; "$0" -test.run "$1" -test.v; status=$?
kill $systemd; wait; echo $$ >/sys/fs/cgroup/systemd/cgroup.procs
find $own -depth -type d -exec rmdir {} \;
exit $status`

// rerunWithManager runs TestSystemd in a new process that has a service manager of its own.
func rerunWithManager(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "systemd", "/lib/systemd/systemd")
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"bash", "-c", manager, os.Args[0], "^TestSystemd$")
	cmd.Env = append(os.Environ(), inside+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: TestSystemd") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestSystemd(t *testing.T) {
	if os.Getenv(inside) == "" {
		rerunWithManager(t)
		return
	}
	s := Systemd{
		Run:     script.Run,
		options: []string{"--user"},
		env:     []string{"XDG_RUNTIME_DIR=" + os.Getenv("XDG_RUNTIME_DIR")},
	}
	ctx := t.Context()
	expectState := func(unit, want string) {
		t.Helper()
		got, err := s.States(ctx, []string{"boot.service", unit})
		if err != nil || !slices.Equal(got, []string{"inactive", want}) {
			t.Errorf("%s is %q, %v, want %s", unit, got, err, want)
		}
	}
	for range 2 { // everything can be repeated
		if err := s.Start(ctx, []string{"good.service"}); err != nil {
			t.Error(err)
		}
		expectState("good.service", "active")
	}
	for range 2 {
		if err := s.Stop(ctx, []string{"good.service"}); err != nil {
			t.Error(err)
		}
		expectState("good.service", "inactive")
	}
	if err := s.Stop(ctx, []string{"none.service"}); err != nil {
		t.Errorf("stopping a unit that does not exist: %v", err)
	}
	expectState("bad.service", "inactive")
	const badJob = "bad.service did not start: Job for bad.service failed"
	withBad := []string{"bad.service", "good.service"}
	err := s.Start(ctx, withBad)
	if err == nil || !strings.HasPrefix(err.Error(), badJob) {
		t.Errorf("starting a unit that fails: %v", err)
	}
	expectState("bad.service", "failed")
	expectState("good.service", "inactive")
	tests := map[string]string{
		"good.service": "",
		"none.service": "does not have this unit",
		"boot.service": "at boot",
	}
	for unit, want := range tests {
		got := s.Problem(ctx, unit)
		unexpected := want == "" && got != ""
		if unexpected || !strings.Contains(got, want) {
			t.Errorf("problem of %s: %q, want %q", unit, got, want)
		}
	}
	for unit, want := range map[string]bool{"boot.service": true, "good.service": false, "none.service": false} {
		if got := s.WaitsForBoot(ctx, unit); got != want {
			t.Errorf("WaitsForBoot(%s) = %v, want %v", unit, got, want)
		}
	}
	survivors := map[string]string{"all.target": "good.service, part.service", "good.timer": "good.service"}
	for unit, want := range survivors {
		got := s.Survivors(ctx, unit, nil)
		if !strings.Contains(got, "the end of "+want+", which") {
			t.Errorf("survivors of %s: %q", unit, got)
		}
		got = s.Survivors(ctx, unit, []string{"good.service", "part.service"})
		if got != "" {
			t.Errorf("survivors of %s with its service: %q", unit, got)
		}
	}
	watchUnits(t, &Watch{Systemd: s})
	watchInitScript(t, &Watch{Systemd: s})
	watchSetupScripts(t, &Watch{Systemd: s})
	s.env = []string{"XDG_RUNTIME_DIR=/run/none"}
	if states, err := s.States(ctx, []string{"good.service"}); err == nil {
		t.Errorf("without a service manager: %q, want an error", states)
	}
}

// The values for the last parameter of Watch.Check.
const (
	justStarted    = true
	startedEarlier = false
)

// watchUnits starts units whose start succeeds, although most of them do not keep running.
func watchUnits(t *testing.T, w *Watch) {
	ctx := t.Context()
	tests := map[string]string{
		"dies.service":    "dies.service has failed",
		"waits.service":   "waits.service ended and was restarted by systemd",
		"loops.service":   "loops.service ended and was restarted by systemd",
		"skipped.service": "skipped.service ended at once, or has a condition that is not met",
	}
	for unit, want := range tests {
		units := []string{"good.service", unit}
		testenv.Must(t, w.Start(ctx, units))
		var err error
		for err == nil { // the outer test limits the time
			err = w.Check(ctx, units, justStarted)
		}
		failure, _ := errors.AsType[UnitError](err)
		if failure.Stopped || !strings.HasPrefix(failure.Error(), want) {
			t.Errorf("%s: %v, want the failure %q", unit, err, want)
		}
		testenv.Must(t, w.Stop(ctx, units))
	}
	healthy := []string{"good.service", "once.service", "remains.service", "good.timer", "all.target"}
	testenv.Must(t, w.Start(ctx, healthy))
	testenv.Must(t, w.Check(ctx, healthy, justStarted))
	testenv.Must(t, w.Check(ctx, healthy, startedEarlier))
	testenv.Must(t, w.Stop(ctx, healthy))
	err := w.Check(ctx, healthy, startedEarlier)
	stopped := UnitError{Unit: "good.service", Stopped: true, What: "was stopped"}
	if err != stopped {
		t.Errorf("a unit that an operator has stopped: %v, want an error that is no failure", err)
	}
}

// awaitExited waits until a unit is active without a process.
func awaitExited(t *testing.T, s Systemd, unit string) {
	t.Helper()
	testenv.Await(t, "the end of the processes of "+unit, func() bool {
		text, err := s.show(t.Context(), "--property=SubState", unit)
		testenv.Must(t, err)
		return properties(text)["SubState"] == "exited"
	})
}

// watchInitScript kills the daemon of a unit like those that systemd makes of init scripts.
func watchInitScript(t *testing.T, w *Watch) {
	ctx := t.Context()
	units := []string{"init.service"}
	killDaemon := func() {
		t.Helper()
		testenv.Must(t, exec.Command("sh", "-c", "kill $(cat /run/init.pid)").Run())
		awaitExited(t, w.Systemd, "init.service")
	}
	expectFailure := func(when string, err error) {
		t.Helper()
		failure, _ := errors.AsType[UnitError](err)
		if failure.Stopped || !strings.HasPrefix(failure.What, "ended, although") {
			t.Errorf("a daemon that dies %s: %v, want a failure", when, err)
		}
	}
	testenv.Must(t, w.Start(ctx, units))
	killDaemon()
	expectFailure("before the first check", w.Check(ctx, units, justStarted))

	testenv.Must(t, os.WriteFile("/run/broken", nil, 0o644))
	testenv.Must(t, w.Start(ctx, units))
	expectFailure("again, before its script ends", w.Check(ctx, units, justStarted))

	// The next start brings the daemon back.
	testenv.Must(t, os.Remove("/run/broken"))
	testenv.Must(t, w.Start(ctx, units))
	testenv.Must(t, w.Check(ctx, units, justStarted))

	successor := &Watch{Systemd: w.Systemd}
	testenv.Must(t, successor.Check(ctx, units, startedEarlier))
	killDaemon()
	expectFailure("after an upgrade", successor.Check(ctx, units, startedEarlier))
	testenv.Must(t, w.Stop(ctx, units))
}

// watchSetupScripts starts units that only configure something. They count as running, also after their reload and
// for the next director process.
func watchSetupScripts(t *testing.T, w *Watch) {
	ctx := t.Context()
	units := []string{"setup.service", "simple-setup.service"}
	testenv.Must(t, w.Start(ctx, units))
	awaitExited(t, w.Systemd, "simple-setup.service")
	testenv.Must(t, w.Check(ctx, units, justStarted))

	testenv.Must(t, failure(w.systemctl(ctx, onlyErrors, "reload", "setup.service")))
	testenv.Must(t, w.Check(ctx, units, startedEarlier))

	successor := &Watch{Systemd: w.Systemd}
	testenv.Must(t, successor.Check(ctx, units, startedEarlier))
	testenv.Must(t, w.Stop(ctx, units))
}

func TestComplaintIsTheFirstErrorOfTheLastLines(t *testing.T) {
	tests := map[string]string{
		"exiting\nfatal: no file\ncannot open it\nversion 4":     "cannot open it",
		"exiting\n5\n4\n3\n2\n1\nerror of an earlier start\n0\n": "exiting",
	}
	for log, want := range tests {
		s := Systemd{Run: func(_ context.Context, c script.Command) (script.Result, error) {
			if !slices.Contains(c.Args, "--reverse") {
				t.Errorf("%q does not ask for the newest line first", c.Args)
			}
			return script.Result{Output: []byte(log)}, nil
		}}
		if got := s.loggedError(t.Context(), "a.service"); got != want {
			t.Errorf("the complaint in %q is %q, want %q", log, got, want)
		}
	}
}

// During a shutdown, the stop of a unit may wait for that of haldir.
func TestStopDuringAShutdownWaitsForNoOtherUnit(t *testing.T) {
	var ran []string
	s := Systemd{Run: func(_ context.Context, c script.Command) (script.Result, error) {
		ran = append(ran, strings.Join(c.Args[1:], " "))
		if c.Args[1] == "is-system-running" {
			return script.Result{Exit: 1, Output: []byte("stopping\n")}, nil
		}
		return script.Result{}, nil
	}}
	if err := s.Stop(t.Context(), []string{"a.service", "b.service"}); err != nil {
		t.Error(err)
	}
	want := "is-system-running; " +
		"stop --job-mode=ignore-dependencies b.service; " +
		"stop --job-mode=ignore-dependencies a.service"
	if got := strings.Join(ran, "; "); got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
}

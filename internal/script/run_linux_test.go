package script

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shell runs a shell command as the user nobody.
func shell(t *testing.T, timeout time.Duration, text string, args ...string) (Result, time.Duration, error) {
	t.Helper()
	testenv.Root(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	begun := time.Now()
	r, err := Run(ctx, Command{
		Args: append([]string{"/bin/sh", "-c", text, "sh"}, args...),
		Env:  []string{"A=1"},
		User: "nobody",
	})
	return r, time.Since(begun), err
}

func TestResults(t *testing.T) {
	t.Setenv("SECRET", "of the parent")
	const printEnvironment = "/usr/bin/env | /usr/bin/sort | /bin/grep -v -e ^PWD -e ^_ -e ^OLDPWD -e ^SHLVL"
	const environment = "A=1\nHOME=/nonexistent\nLOGNAME=nobody\n" + pathVariable + "\nSHELL=/bin/sh\nUSER=nobody\n"
	tests := []struct {
		name, text string
		want       Result
	}{
		{"success", "exit 0", Result{}},
		{"status", "exit 7", Result{Exit: 7}},
		{"signal", "kill -SEGV $$", Result{Exit: -1, Signal: "segmentation fault"}},
		{"both outputs", "echo a; echo b >&2", Result{Output: []byte("a\nb\n")}},
		{"environment", printEnvironment, Result{Output: []byte(environment)}},
		{"user and groups", "/usr/bin/id -un; /usr/bin/id -Gn", Result{Output: []byte("nobody\nnogroup\n")}},
		{"folder and input", "pwd; /bin/cat", Result{Output: []byte("/\n")}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, _, err := shell(t, testenv.Patience, tt.text)
			sameEnd := got.Exit == tt.want.Exit && got.Signal == tt.want.Signal
			if err != nil || !sameEnd || !bytes.Equal(got.Output, tt.want.Output) {
				t.Errorf("result = %+v (output %q), error %v, want %+v", got, got.Output, err, tt.want)
			}
		})
	}
}

func TestOnlyErrorsAreKept(t *testing.T) {
	testenv.Root(t)
	command := Command{
		Args:       []string{"/bin/sh", "-c", "echo out; echo wrong >&2"},
		User:       "nobody",
		OnlyErrors: true,
	}
	got, err := Run(t.Context(), command)
	if err != nil || string(got.Output) != "wrong\n" {
		t.Errorf("output %q, %v, want only the standard error", got.Output, err)
	}
}

// A program gets the environment of a login, in which its author probably tried it.
func TestProgramRunsAsFromLogin(t *testing.T) {
	testenv.Root(t)
	t.Run("without an interpreter", func(t *testing.T) {
		plain := filepath.Join(t.TempDir(), "plain")
		if err := os.WriteFile(plain, []byte("echo \"$0 $1\"; exit 3\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		got, err := Run(t.Context(), Command{Args: []string{plain, "--full"}, User: "root"})
		if err != nil || got.Exit != 3 || string(got.Output) != plain+" --full\n" {
			t.Errorf("result = %+v (output %q), error %v, want status 3 and its arguments", got, got.Output, err)
		}
	})
	t.Run("groups", func(t *testing.T) {
		users, err := os.ReadFile("/etc/passwd")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(users)) {
			name, _, _ := strings.Cut(line, ":")
			want, err := exec.Command("id", "-G", name).Output()
			if err != nil {
				t.Fatal(err)
			}
			got, err := Run(t.Context(), Command{Args: []string{"/usr/bin/id", "-G"}, User: name})
			if err != nil || !bytes.Equal(got.Output, want) {
				t.Errorf("%s: groups %q, error %v, want %q", name, got.Output, err, want)
			}
		}
	})
}

func TestProgramIsNotProtectedFromOOMKiller(t *testing.T) {
	testenv.Root(t)
	if _, err := os.Stat("/bin/sh"); err != nil {
		t.Skipf("needs a shell: %v", err)
	}
	const own = "/proc/self/oom_score_adj"
	before, err := os.ReadFile(own)
	if err != nil {
		t.Fatal(err)
	}
	testenv.Needs(t, "CAP_SYS_RESOURCE", os.WriteFile(own, []byte("-900"), 0))
	t.Cleanup(func() { _ = os.WriteFile(own, before, 0) })
	awaitZero := "until /bin/grep -qx 0 " + own + "; do :; done"
	got, _, err := shell(t, testenv.Patience, awaitZero)
	if err != nil || got.Exit != 0 {
		t.Errorf("the kernel spares the program too: %+v, %v", got, err)
	}
}

func TestOutputIsBounded(t *testing.T) {
	got, _, err := shell(t, testenv.Patience, "/usr/bin/head -c 3000000 /dev/zero; exit 3")
	if err != nil || got.Exit != 3 || len(got.Output) != OutputLimit {
		t.Errorf("exit %d with %d bytes, error %v, want 3 with %d", got.Exit, len(got.Output), err, OutputLimit)
	}
	_, took, err := shell(t, 300*time.Millisecond, "while :; do echo flood; done")
	if !errors.Is(err, context.DeadlineExceeded) || took > testenv.Patience {
		t.Errorf("error %v after %s, want the end of the context", err, took)
	}
}

// alive reports whether the process exists whose ID is in file.
func alive(t *testing.T, file string) bool {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	// A zombie is dead, even if its new parent has not reaped it yet.
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	exists := err == nil && unix.Kill(pid, 0) == nil
	zombie := bytes.Contains(stat, []byte(") Z "))
	return exists && !zombie
}

func awaitGone(t *testing.T, file string) {
	t.Helper()
	deadline := time.After(testenv.Patience)
	for alive(t, file) {
		select {
		case <-deadline:
			t.Fatal("a process of the group lives on")
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func TestEndOfContextKillsProcessGroup(t *testing.T) {
	testenv.Root(t)
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(folder), 0o755); err != nil {
		t.Fatal(err)
	}
	child := filepath.Join(folder, "child")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		const text = `trap "" TERM INT HUP; /bin/sleep 1000 & echo $! >"$1"; /bin/sleep 1000`
		_, err := Run(ctx, Command{Args: []string{"/bin/sh", "-c", text, "sh", child}, User: "nobody"})
		ended <- err
	}()
	testenv.Await(t, "the child", func() bool {
		pid, _ := os.ReadFile(child)
		return bytes.HasSuffix(pid, []byte("\n"))
	})
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want the end of the context", err)
	}
	awaitGone(t, child)
}

func TestLeftoverProcessesAreKilled(t *testing.T) {
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(folder), 0o755); err != nil {
		t.Fatal(err)
	}
	child := filepath.Join(folder, "child")
	got, took, err := shell(t, testenv.Patience, `/bin/sleep 1000 & echo $! >"$1"; exit 4`, child)
	if err != nil || got.Exit != 4 || took > testenv.Patience {
		t.Errorf("exit %d after %s, error %v, want 4 at once", got.Exit, took, err)
	}
	awaitGone(t, child)
}

// The process writes to the output that it has inherited, after Run has returned.
func TestKeptBackgroundProcessGoesOn(t *testing.T) {
	testenv.Root(t)
	folder := t.TempDir()
	const text = `cd "$0"; (until [ -e returned ]; do sleep 0.05; done; ` +
		`head -c 300000 /dev/zero && touch done) & echo started`
	command := Command{
		Args:           []string{"/bin/sh", "-c", text, folder},
		User:           "root",
		KeepBackground: true,
	}
	got, err := Run(t.Context(), command)
	if err != nil || string(got.Output) != "started\n" {
		t.Errorf("output %q, error %v", got.Output, err)
	}
	testenv.Must(t, os.WriteFile(filepath.Join(folder, "returned"), nil, 0o600))
	testenv.Await(t, "the background process to finish its work", func() bool {
		_, err := os.Stat(filepath.Join(folder, "done"))
		return err == nil
	})
}

func TestEscapedProcessDoesNotBlock(t *testing.T) {
	got, took, err := shell(t, testenv.Patience, `/usr/bin/setsid /bin/sleep 20 & exit 5`)
	if err != nil || got.Exit != 5 || took > 15*time.Second {
		t.Errorf("exit %d after %s, error %v, want 5 at once", got.Exit, took, err)
	}
}

func TestMissingCapabilitiesAreNamed(t *testing.T) {
	testenv.Root(t)
	var err error
	osthread.Do(func() {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var data [2]unix.CapUserData
		if err = unix.Capget(&header, &data[0]); err != nil {
			return
		}
		data[0].Effective &^= 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
		if err = unix.Capset(&header, &data[0]); err != nil {
			return
		}
		_, err = Run(t.Context(), Command{Args: []string{"/bin/true"}, User: "nobody"})
	})
	if !errors.Is(err, ErrNotStarted) || !strings.Contains(err.Error(), "requires CAP_SETUID and CAP_SETGID") {
		t.Errorf("error %v, want one that names the missing capabilities", err)
	}
}

func TestProgramsThatCannotBeStarted(t *testing.T) {
	testenv.Root(t)
	tests := map[string]Command{
		"nothing":   {User: "nobody"},
		"missing":   {Args: []string{"/does/not/exist"}, User: "nobody"},
		"no script": {Args: []string{"/etc/passwd"}, User: "nobody"},
		"no user":   {Args: []string{"/bin/true"}, User: "nobody-of-that-name"},
	}
	for name, c := range tests {
		if _, err := Run(t.Context(), c); !errors.Is(err, ErrNotStarted) {
			t.Errorf("%s: error %v, want one that it was not started", name, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Run(ctx, Command{Args: []string{"/bin/true"}, User: "nobody"})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want that of the context", err)
	}
}

// A daemon without root has its capabilities as ambient ones, which a change of the user does not clear.
func TestProgramOfAnotherUserInheritsNoCapability(t *testing.T) {
	testenv.Root(t)
	const keepOnSetuid = 1 << 2 // SECBIT_NO_SETUID_FIXUP treats root like such a daemon
	var got Result
	var err error
	osthread.Do(func() {
		own, errRead := capability.Read()
		own.Inheritable = capability.Of(unix.CAP_SETUID)
		err = errors.Join(
			errRead,
			capability.Write(own),
			unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, unix.CAP_SETUID, 0, 0),
			unix.Prctl(unix.PR_SET_SECUREBITS, keepOnSetuid, 0, 0, 0),
		)
		if err == nil {
			got, err = Run(t.Context(), Command{Args: []string{"/bin/cat", "/proc/self/status"}, User: "nobody"})
		}
	})
	testenv.Must(t, err)
	for _, set := range []string{"CapInh", "CapPrm", "CapAmb"} {
		if !strings.Contains(string(got.Output), set+":\t0000000000000000\n") {
			t.Errorf("%s is not empty:\n%s", set, got.Output)
		}
	}
}

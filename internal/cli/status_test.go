package cli_test

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/apitest"
)

func TestStatusExitStatus(t *testing.T) {
	tests := []struct {
		name   string
		change func(*api.Status)
		want   int
	}{
		{"all is well", func(s *api.Status) { s.Problems, s.Unknown = nil, nil }, exitDone},
		{"a problem", func(s *api.Status) { s.Unknown = nil }, exitProblem},
		{"something unknown", func(s *api.Status) { s.Problems = nil }, exitProblem},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			status := apitest.FullStatus()
			test.change(&status)
			dir := serve(t, status, api.ReloadResult{})
			got, stdout, stderr := haldir("status", "--run-dir", dir)
			var noColour render.Paint
			overview := render.Overview(status, noColour) + render.Outdated(status.Release, release)
			if got != test.want || stdout != overview || stderr != "" {
				t.Errorf("exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
			got, stdout, _ = haldir("status", "--run-dir", dir, "--json")
			if got != test.want || !strings.HasPrefix(stdout, "{\n  \"api\": \"v1\",") {
				t.Errorf("as JSON: exit status %d, want %d; %q", got, test.want, stdout)
			}
		})
	}
}

func TestStatusForMonitoring(t *testing.T) {
	pair := func(state api.PairState, served bool) api.Status {
		return api.Status{Pair: api.PairStatus{State: state, Served: served, Lines: []string{"the verdict"}}}
	}
	const served, notServed = true, false
	const ok, warning, critical, unknown = 0, 1, 2, 3 // the exit statuses of monitoring plugins
	troubled := pair("ok", served)
	troubled.Pair.Lines = []string{"OK: lvs1 serves."}
	troubled.Pair.WarningLines = []string{"Warning: lvs1 serves."}
	troubled.Problems = []string{"something"}
	tests := []struct {
		status api.Status
		want   int
		stdout string
	}{
		{pair("ok", served), ok, "the verdict\n"},
		{troubled, warning, "Warning: lvs1 serves. But see the problem below.\nProblem: something\n"},
		{pair("unknown", served), warning, "the verdict\n"},
		{pair("two masters", served), critical, "the verdict\n"},
		{pair("not served", notServed), critical, "the verdict\n"},
		{pair("cut off", notServed), unknown, "the verdict\n"},
	}
	for _, test := range tests {
		dir := serve(t, test.status, api.ReloadResult{})
		got, stdout, stderr := haldir("status", "--check", "--run-dir", dir)
		if got != test.want || stdout != test.stdout || stderr != "" {
			t.Errorf("%s: exit status %d, %q, %q; want %d, %q",
				test.status.Pair.State, got, stdout, stderr, test.want, test.stdout)
		}
	}
	got, stdout, _ := haldir("status", "--check", "--run-dir", t.TempDir())
	if got != unknown || !strings.HasPrefix(stdout, "Unknown: ") {
		t.Errorf("without a daemon: exit status %d, %q", got, stdout)
	}
	if strings.Count(stdout, "\n") != 1 {
		t.Errorf("without a daemon: %q, want one line", stdout)
	}
}

func TestStatusOfSomeHasTheirDetails(t *testing.T) {
	dir := serve(t, apitest.FullStatus(), api.ReloadResult{})
	_, stdout, _ := haldir("status", "--run-dir", dir, "web", "edge")
	showsBoth := strings.Contains(stdout, "\nedge MASTER") && strings.Contains(stdout, "192.0.2.11:80         up")
	if !showsBoth || strings.Contains(stdout, "inner") {
		t.Errorf("of web and edge:\n%s", stdout)
	}
	got, _, stderr := haldir("status", "--run-dir", dir, "wbe")
	if got != exitUsage || !strings.Contains(stderr, `is called "wbe"`) {
		t.Errorf("exit status %d, %q", got, stderr)
	}
}

// A stuck director must not keep an operator waiting.
func TestStatusAnswersWithoutTheDirector(t *testing.T) {
	dir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() // never accepts
	got, _, stderr := haldir("status", "--run-dir", dir)
	if got != exitProblem || !strings.Contains(stderr, "the director process did not answer within 2s; this host holds") {
		t.Errorf("exit status %d, %q", got, stderr)
	}
}

func TestStatusWhileTheDirectorIsReplacedAdvisesNoCleanup(t *testing.T) {
	dir := t.TempDir()
	lock, err := supervisor.Lock(dir) // as the supervisor does
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	got, _, stderr := haldir("status", "--run-dir", dir)
	want := "cannot tell whether the pair is healthy: " + api.ErrNoDirector.Error()
	if got != exitProblem || !strings.Contains(stderr, want) {
		t.Errorf("exit status %d, %q; want %q", got, stderr, want)
	}
	if strings.Contains(stderr, "remedy") {
		t.Errorf("%q, want no remedy", stderr)
	}
}

func TestReloadReportsItsOutcome(t *testing.T) {
	tests := []struct {
		name           string
		result         api.ReloadResult
		want           int
		stdout, stderr string
	}{
		{
			name:   "applied",
			result: api.ReloadResult{Applied: true, Changes: []string{"one", "two"}},
			want:   exitDone,
			stdout: "one\ntwo\n",
		},
		{
			name:   "nothing new",
			result: api.ReloadResult{Applied: true},
			want:   exitDone,
			stdout: "applied; no difference\n",
		},
		{
			name:   "not written down",
			result: api.ReloadResult{Applied: true, Changes: []string{"one"}, Problem: "a crash undoes it"},
			want:   exitProblem,
			stdout: "one\n",
			stderr: "haldir: applied, but a crash undoes it\n",
		},
		{
			name:   "refused",
			result: api.ReloadResult{Errors: []string{"f:1:2: x", "f:3:4: y"}},
			want:   exitUsage,
			stderr: "f:1:2: x\nf:3:4: y\n" +
				"haldir: refused; nothing was changed, but the next start will still read these files\n",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			dir := serve(t, api.Status{}, test.result)
			got, stdout, stderr := haldir("reload", "--run-dir", dir)
			if got != test.want || stdout != test.stdout || stderr != test.stderr {
				t.Errorf("exit status %d, %q, %q; want %d, %q, %q", got, stdout, stderr, test.want, test.stdout, test.stderr)
			}
			got, stdout, stderr = haldir("reload", "--run-dir", dir, "--json")
			isJSON := strings.HasPrefix(stdout, "{\n")
			if got != test.want || !isJSON || stderr != "" {
				t.Errorf("as JSON: exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
		})
	}
}

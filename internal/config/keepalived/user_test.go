package keepalived

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// scriptsEverywhere runs /opt/ask as a tracker, a notification and a check.
var scriptsEverywhere = withLines(trackedBy("/opt/ask"), "notify_master /opt/ask") +
	directService("192.0.2.1 80", realServer("192.0.2.11 80", "MISC_CHECK {\nmisc_path /opt/ask\n}\n"))

func TestScriptSecurity(t *testing.T) {
	const onNode, copied = "etc/keepalived/keepalived.conf", "copy.conf"
	const secure, asRoot = "enable_script_security\n", "script_user root\n"
	tests := []struct {
		name, path, globals string
		unsafe              bool
		user, says          string // no user means that the scripts are left out
	}{
		{"safe", onNode, secure + asRoot, false, "root", ""},
		{"unsafe", onNode, secure + asRoot, true, "", "forbids running it as root"},
		{"unsafe without root", onNode, secure + "script_user nobody", true, "nobody", "haldir does not run it"},
		{"unsafe without security", onNode, asRoot, true, "root", "as nobody instead of root"},
		{"no default user", onNode, secure, false, "", "there's no user keepalived_script"},
		{"default user unknown", copied, secure, false, "keepalived_script", "they never ran"},
		{"more groups", onNode, "script_user nobody", false, "nobody", "group docker: haldir gives a script all"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			files := fstest.MapFS{
				test.path:    {Data: []byte(globals(test.globals) + scriptsEverywhere)},
				"opt/ask":    {Mode: 0o755},
				"etc/passwd": {Data: []byte("root:x:0:0::/:\nnobody:x:99:99::/:\n")},
				"etc/group":  {Data: []byte("docker:x:7:alice,nobody\n")},
			}
			source := Source{Node: "lvs1", Path: "/" + test.path, Name: "conf"}
			if test.unsafe {
				source.Refused = func([]string, string) error { return script.ErrUnsafe }
			}
			result, err := Import(files, []Source{source})
			testenv.Must(t, err)
			wantAll(t, reportOf(result), test.says)
			if test.user == "" {
				wantNone(t, result.Text, "/opt/ask")
				return
			}
			if n := strings.Count(result.Text, "\nuser = "+quote(test.user)); n != 2 {
				t.Errorf("the notification and the check should run as %s:\n%s", test.user, result.Text)
			}
		})
	}
}

func TestSharingAUserSettingGivesNoScriptMorePrivileges(t *testing.T) {
	const unprivileged = `["/sbin/runuser", "-u", "nobody", "--", "/opt/b"]`
	const inShell = `exec /sbin/runuser -u nobody -- /opt/ask \"$@\"`
	as := func(user string) string { return globals("script_user "+user) + scriptsEverywhere }
	twoHooks := withLines(instance, "notify_master /opt/a root\nnotify_backup /opt/b nobody")
	inGroup := "vrrp_sync_group g {\ngroup {\nVI_1\n}\nnotify_backup /opt/b nobody\n}\n" +
		withLines(instance, "notify_master /opt/a root")
	pair := func(a, b string) string {
		result, err := Import(fstest.MapFS{"a": {Data: []byte(a)}, "b": {Data: []byte(b)}}, filesOfPair)
		testenv.Must(t, err)
		return result.Text
	}

	for _, file := range []string{twoHooks, inGroup} {
		wantAll(t, pair(file, file), `master = ["/opt/a"]`, "backup = "+unprivileged, `user = "root"`)
	}
	for node, text := range map[string]string{
		"lvs1": pair(as("nobody"), as("root")),
		"lvs2": pair(as("root"), as("nobody")),
	} {
		if n := strings.Count(text, fmt.Sprintf("%s.*) %s", node, inShell)); n != 2 {
			t.Errorf("the tracker and the notification should run as nobody on %s:\n%s", node, text)
		}
		wantAll(t, text, "command = [\"/opt/ask\"]\nuser = \"nobody\"")
	}
}

func TestAsUserDropsRoot(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "runuser", "runuser")
	words := asUser([]string{"/usr/bin/id", "-un"}, "nobody", rootUser)
	out, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	if err != nil || string(out) != "nobody\n" {
		t.Errorf("%q: %v: %s", words, err, out)
	}
}

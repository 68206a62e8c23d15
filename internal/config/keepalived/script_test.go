package keepalived

import (
	"errors"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// programs are the programs that exist on the node in these tests.
var programs = []string{
	"/usr/bin/killall", "/usr/bin/pidof", "/usr/bin/pgrep", "/usr/bin/timeout", "/usr/bin/test",
	"/bin/sh", "/bin/ask", "/bin/follow", "/bin/page", "/opt/ask.sh",
	"/usr/local/bin/page", "/usr/local/bin/mysql.sh",
}

// imported translates a file on its node, which also has the scripts. It returns the result and the report.
func imported(t *testing.T, text string, scripts map[string]string) (string, string) {
	t.Helper()
	files := fstest.MapFS{
		"etc/keepalived/keepalived.conf": {Data: []byte(text)},
		"etc/passwd":                     {Data: []byte("root:x:0:0::/:/bin/sh\nnobody:x:99:99::/:/bin/false\n")},
	}
	for _, name := range programs {
		files[strings.TrimPrefix(name, "/")] = &fstest.MapFile{Mode: 0o755}
	}
	for name, script := range scripts {
		files[strings.TrimPrefix(name, "/")] = &fstest.MapFile{Data: []byte(script), Mode: 0o755}
	}
	result, err := Import(files, []Source{
		{Node: "lvs1", Path: "/etc/keepalived/keepalived.conf", Name: "keepalived.conf"},
		{Node: "lvs2", Priority: 90},
	})
	if err != nil {
		t.Fatal(err)
	}
	return result.Text, reportOf(result)
}

const tracked = `vrrp_script ask {
	script "COMMAND"
}
vrrp_instance VI_1 {
	interface eth0
	virtual_router_id 51
	virtual_ipaddress {
		192.0.2.1/24
	}
	track_script {
		ask
	}
}
`

// A script becomes a tracker of a process only if both always agree.
func TestScripts(t *testing.T) {
	tests := []struct{ command, want string }{
		{"killall -0 haproxy", `{ process = "haproxy", every = "1s" }`},
		{"/usr/bin/killall -0 haproxy", `{ process = "haproxy", every = "1s" }`},
		{"pidof nginx", `{ process = "nginx", every = "1s" }`},
		{"/usr/bin/pgrep -x named", `{ process = "named", every = "1s" }`},
		{"pgrep mysql", `{ name = "ask", script = ["/usr/bin/pgrep", "mysql"], `},
		{"pgrep -x mysql.*", `{ name = "ask", script = ["/usr/bin/pgrep", "-x", "mysql.*"], `},
		{"pgrep -x a-name-that-the-kernel-cuts", `{ name = "ask", script = ["/usr/bin/pgrep", "-x", "a-name-that-the-kernel-cuts"], `},
		{"pidof nginx haproxy", `{ name = "ask", script = ["/usr/bin/pidof", "nginx", "haproxy"], `},
		{"killall -0 haproxy\"\n\tuser \"nobody", `{ name = "ask", script = ["/usr/bin/killall", "-0", "haproxy"], `},
		{"timeout 2 pidof nginx", `{ name = "ask", script = ["/usr/bin/timeout", "2", "pidof", "nginx"], `},
		{"/bin/sh -c 'killall -0 haproxy'", `{ name = "ask", script = ["/bin/sh", "-c", "killall -0 haproxy"], `},
		{"</dev/tcp/127.0.0.1/80", `{ name = "ask", script = ["/bin/sh", "-c", "</dev/tcp/127.0.0.1/80"], `},
		{"/opt/ask.sh", `{ name = "ask", script = ["/opt/ask.sh"], every = "1s", fall = 1, rise = 1, user = "root" }`},
	}
	for _, test := range tests {
		scripts := map[string]string{"/opt/ask.sh": "#!/bin/sh\nkillall -0 haproxy\n"}
		text, report := imported(t, trackedBy(test.command), scripts)
		if !strings.Contains(text, "track = ["+test.want) {
			t.Errorf("%s: no %s in\n%s", test.command, test.want, text)
		}
		// A process differs from keepalived if it was never seen, and a script if it only succeeds on a primary.
		note := "leader = true"
		if strings.HasPrefix(test.want, "{ process") {
			note = "until this was up once"
		}
		if strings.Count(report, "\n") != 1 || !strings.Contains(report, note) {
			t.Errorf("%s: want only the note with %q in the report:\n%s", test.command, note, report)
		}
	}
}

// On Debian, pidof is a link to killall5, and keepalived follows links.
func TestPidofOnDebian(t *testing.T) {
	files := fstest.MapFS{
		"etc/keepalived/keepalived.conf": {Data: []byte(trackedBy("pidof nginx"))},
		"usr/bin/pidof":                  {Mode: fs.ModeSymlink, Data: []byte("/sbin/killall5")},
	}
	source := Source{Node: "lvs1", Path: "/etc/keepalived/keepalived.conf", Name: "keepalived.conf"}
	result, err := Import(files, []Source{source})
	if err != nil {
		t.Fatal(err)
	}
	report := reportOf(result)
	if !strings.Contains(report, "keepalived.conf:2: pidof: always fails in keepalived") {
		t.Errorf("the report is\n%s", report)
	}
}

func TestScriptsThatKeepalivedIgnores(t *testing.T) {
	commands := []string{
		"/opt/missing.sh",
		"missing",
		"[[ -f /etc/keepalived/down ]] && exit 1",
		"/etc/keepalived/keepalived.conf",
	}
	for _, command := range commands {
		text, report := imported(t, trackedBy(command), nil)
		program, _, _ := strings.Cut(command, " ")
		says := "keepalived.conf:2: " + program + ": there is no such program"
		if strings.Contains(text, "track") || !strings.Contains(report, says) {
			t.Errorf("%s:\n%s\n%s", command, text, report)
		}
	}
}

// keepalived stops at the first failure of such a script, whatever its weight is.
func TestScriptsThatStopKeepalived(t *testing.T) {
	asked := strings.Replace(tracked, "COMMAND\"", "/opt/ask.sh\"\n\tfall 3", 1)
	weighted := strings.Replace(asked, "\t\task\n", "\t\task weight -20\n", 1)
	tests := []struct {
		script, want string
		stops        bool
	}{
		{
			script: "#!/bin/sh\npidof nginx || killall keepalived\n",
			want:   `fall = 1, rise = 1, user = "root" }]`,
			stops:  true,
		},
		{
			script: "#!/bin/sh\n# killall keepalived\npidof nginx\n",
			want:   `rise = 1, user = "root", weight = -20 }]`,
		},
	}
	for _, test := range tests {
		text, report := imported(t, weighted, map[string]string{"/opt/ask.sh": test.script})
		wantAll(t, text, test.want)
		stops := strings.Contains(report, "ask.sh: stops keepalived")
		if stops != test.stops {
			t.Errorf("for the script %q, the report is\n%s", test.script, report)
		}
	}
}

func TestUserOfScripts(t *testing.T) {
	asked := trackedBy("/bin/ask")
	tests := map[string]string{
		"root:x:0:0::/:/bin/sh\nkeepalived_script:x:99:99::/:/bin/false\n": "keepalived_script",
		"root:x:0:0::/:/bin/sh\n": "root",
	}
	for users, want := range tests {
		text, _ := imported(t, asked, map[string]string{"/etc/passwd": users})
		if !strings.Contains(text, `user = "`+want+`"`) {
			t.Errorf("no user %s in\n%s", want, text)
		}
	}
}

// haldir refuses programs that other users can change, and keepalived only warns of them.
func TestRefusedScripts(t *testing.T) {
	files := fstest.MapFS{
		"etc/keepalived/keepalived.conf": {Data: []byte(trackedBy("/bin/ask now"))},
		"bin/ask":                        {Mode: 0o777},
	}
	refused := func(command []string, user string) error {
		return errors.New(strings.Join(command, " ") + " as " + user)
	}
	source := Source{
		Node:    "lvs1",
		Path:    "/etc/keepalived/keepalived.conf",
		Name:    "keepalived.conf",
		Refused: refused,
	}
	result, err := Import(files, []Source{source})
	if err != nil {
		t.Fatal(err)
	}
	report := reportOf(result)
	if !strings.Contains(report, "keepalived.conf:2: script: haldir does not run it: /bin/ask now as root") {
		t.Errorf("the report is\n%s", report)
	}
}

func TestHookThatStopsKeepalivedOnlyInACommentIsNotReported(t *testing.T) {
	text := strings.Replace(tracked, "\ttrack_script {", "\tnotify_fault /opt/fault.sh\n\ttrack_script {", 1)
	text = strings.Replace(text, "COMMAND", "pidof nginx", 1)
	tests := map[string]bool{
		"#!/bin/sh\nsystemctl stop keepalived\n":   true,
		"#!/bin/sh\n# systemctl stop keepalived\n": false,
	}
	for script, want := range tests {
		_, report := imported(t, text, map[string]string{"/opt/fault.sh": script})
		if got := strings.Contains(report, "stops keepalived"); got != want {
			t.Errorf("for the script %q, the report is\n%s", script, report)
		}
	}
}

func TestShellSyntaxIsReported(t *testing.T) {
	tests := map[string]bool{
		"/bin/ask -ltn | grep :80":             true,
		"/bin/ask -ef|grep nginx":              true,
		"killall -0 nginx && exit 0 || exit 1": true,
		"pidof nginx > /dev/null":              true,
		"pidof nginx>/dev/null":                true,
		"pidof nginx 2>&1":                     true,
		"/bin/ask; exit 0":                     true,
		"test $(pgrep -c nginx) -gt 0":         true,
		"test `pgrep -c nginx` -gt 0":          true,
		"[[ -f /etc/keepalived/down ]]":        true,
		"/bin/sh /opt/ask.sh &":                true,

		"/bin/bash -c '/bin/ask -ltn | grep :80'": false,
		"/bin/ask --expect '<html>'":              false,
		"/bin/ask http://localhost/?a=1&b=2;csv":  false,
		"pgrep nginx|haproxy":                     false,
		"pgrep [[:alpha:]]d":                      false,
		"</dev/tcp/127.0.0.1/80":                  false,
	}
	for command, want := range tests {
		check := realServer("192.0.2.11 80", "MISC_CHECK {\nmisc_path \""+command+"\"\n}\n")
		files := []string{
			trackedBy(command),
			withLines(instance, `notify_master "`+command+`"`),
			instance + directService("192.0.2.1 80", check),
		}
		for _, file := range files {
			_, report := imported(t, file, nil)
			if strings.Contains(report, command+": needs a shell") != want {
				t.Errorf("for the file\n%sthe report is\n%s", file, report)
			}
		}
	}
}

func TestCommandGetsAShellOnlyIfItNamesOne(t *testing.T) {
	text, _ := imported(t, trackedBy("killall -0 haproxy || exit 1"), nil)
	wantAll(t, text, `{ name = "ask", script = ["/usr/bin/killall", "-0", "haproxy", "||", "exit", "1"], `)
	bash := map[string]string{"/bin/bash": ""}
	text, _ = imported(t, trackedBy("/bin/bash -c 'killall -0 haproxy || exit 1'"), bash)
	wantAll(t, text, `{ name = "ask", script = ["/bin/bash", "-c", "killall -0 haproxy || exit 1"], `)
}

func TestScriptsKeepTheirNames(t *testing.T) {
	tests := map[string]struct{ name, command, want string }{
		"behind a wrapper":    {"api_ready", "/usr/bin/timeout 5 /bin/ask", "api_ready"},
		"without arguments":   {"api_ready", "/bin/ask", "api_ready"},
		"with odd characters": {"api/ready?", "/bin/ask", "api-ready"},
		"with no usable name": {"проверка", "/bin/ask", "script /bin/ask"},
		"as a process":        {"api_ready", "/usr/bin/killall -0 haproxy", "process haproxy"},
	}
	for about, test := range tests {
		file := strings.NewReplacer("ask {", test.name+" {", "\task\n", "\t"+test.name+"\n").Replace(trackedBy(test.command))
		text, _ := imported(t, file, nil)
		if got := loadConfig(t, text).VRRP[0].Track[0].Name(); got != test.want {
			t.Errorf("%s: the tracker is called %q, want %q", about, got, test.want)
		}
	}
}

func TestBackupHookRunsWhileAScriptThatStoppedKeepalivedFails(t *testing.T) {
	const stops = "pgrep -x nginx || systemctl stop keepalived"
	tests := []struct {
		name, script, weight, hooks string
		want                        bool
	}{
		{"a hook for the backup", stops, "-5", "notify_backup /bin/page", true},
		{"without preemption", stops, "-5", "nopreempt\nnotify /bin/page", true},
		{"a hook for the master", stops, "-5", "notify_master /bin/page", false},
		{"no weight", stops, "0", "notify_backup /bin/page", false},
		{"an ordinary script", "pgrep -x nginx", "-5", "notify_backup /bin/page", false},
	}
	for _, test := range tests {
		file := withLines(trackedBy("/opt/alive\"\n\tweight \""+test.weight), test.hooks)
		text, report := imported(t, file, map[string]string{"/opt/alive": test.script})
		if strings.Contains(text, "keep_if_all_down = true") != test.want {
			t.Errorf("%s: the config is\n%s", test.name, text)
		}
		losesWeight := test.weight != "0" && !strings.Contains(text, "weight = ")
		if strings.Contains(report, "weight -5: was left out") != losesWeight {
			t.Errorf("%s: the report is\n%s", test.name, report)
		}
	}
}

package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"
)

const password = "authentication {\nauth_type PASS\nauth_pass secret\n}\n"

func globals(lines string) string { return "global_defs {\n" + lines + "\n}\n" }

// keepalived 2.2.7 has shown what it ignores in each of these files.
func TestStrictModeIgnoresSettings(t *testing.T) {
	tests := []struct {
		name, global, own, key string
		kept                   bool
	}{
		{"a password", "vrrp_strict", password, "authentication", false},
		{"a password in one strict instance", "", password + "strict_mode", "authentication", false},
		{"a password after vrrp_strict off", "vrrp_strict off", password, "authentication", false},
		{"a password after strict_mode off", "vrrp_strict", password + "strict_mode off", "authentication", true},
		{"a delay", "vrrp_strict", "preempt_delay 5", "preempt_delay", false},
		{"nopreempt with state MASTER", "vrrp_strict", "state MASTER\npriority 150\nnopreempt", "preempt", true},
	}
	for _, test := range tests {
		file := globals(test.global) + instanceWith("1", test.own)
		text, _ := imported(t, file, nil)
		kept := strings.Contains(text, "\n"+test.key+" = ")
		if kept != test.kept {
			t.Errorf("%s: the result has %s: %t, want %t", test.name, test.key, kept, test.kept)
		}
	}
}

// notesToDo imports the files of two nodes, and returns the notes that need an action.
func notesToDo(t *testing.T, a, b string) string {
	t.Helper()
	files := fstest.MapFS{"a": {Data: []byte(a)}, "b": {Data: []byte(b)}}
	result, err := Import(files, filesOfPair)
	if err != nil {
		t.Fatal(err)
	}
	var text string
	for _, n := range result.Notes {
		if n.Kind == Do {
			text += n.String() + "\n"
		}
	}
	return text
}

func TestReportAsksForActionOnlyIfNeeded(t *testing.T) {
	with := func(lines string) string { return instanceWith("1", lines) }
	const (
		empty   = "vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\n}\n"
		raised  = "\ntrack_interface {\neth1 weight 60\n}"
		service = "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\n}\n}\n"
		mail    = "smtp_server 192.0.2.25"
	)
	cutPassword := strings.Replace(password, "secret", "1234567ä", 1)
	// a and b are the files of the two nodes. An empty want means that the report asks for no action.
	tests := []struct{ name, a, b, want string }{
		{"no addresses", empty, empty, "a:1: V: has no virtual_ipaddress, so this pair cannot switch node by node"},
		{"the owner", with("priority 255"), with(""), "a:7: priority 255: is too high for a switch without a pause"},
		{"priority 250", with(""), with("priority 250"), "b:7: priority 250: is too high"},
		{"priority 249", with("priority 249"), with(""), ""},
		{"a weight that reaches the limit", with("priority 200" + raised), with(raised), "priority 200: is too high"},
		{"a weight below the limit", with("priority 150" + raised), with(raised), ""},
		{"equal priorities with one master", with("state MASTER\npriority 100"), with(""), "a:8: priority 100: is the same"},
		{"equal priorities without a master", with(""), with(""), ""},
		{"a password that is cut in a letter", with(cutPassword), with(""), "are not UTF-8"},
		{"old checksums", with("version 3\nold_unicast_checksum"), with("version 3"), "old_unicast_checksum: with it"},
		{"no_track", with("virtual_ipaddress_excluded {\n10.0.0.1 no_track dev eth1\n}"), with(""),
			"a:8: no_track: haldir has no such"},
		{"no_track of a route", with("virtual_routes {\n10.0.0.0/8 dev eth1 no_track\n}"), with(""),
			"a:8: no_track: haldir has no such"},
		{"no_track on the interface of the instance",
			with("virtual_ipaddress_excluded {\n10.0.0.1 dev eth0 no_track\n}"), with(""), ""},
		{"a mail server without alerts", globals(mail) + with(""), with(""), ""},
		{"alerts", globals(mail) + with("smtp_alert"), with(""), "a:2: smtp_server: haldir sends no mail"},
		{"the default alerts of real servers", globals(mail) + with("") + service, with(""), "haldir sends no mail"},
		{"no alerts of real servers", globals(mail+"\nsmtp_alert_checker off") + with("") + service, with(""), ""},
	}
	for _, test := range tests {
		got := notesToDo(t, test.a, test.b)
		if test.want == "" && got != "" {
			t.Errorf("%s: want no action, got\n%s", test.name, got)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: want %q, got\n%s", test.name, test.want, got)
		}
	}
}

func TestSettingsWithoutEffectAreNotReported(t *testing.T) {
	file := globals("router_id LVS\nenable_script_security\nsmtp_server 192.0.2.25") + instanceWith("1", "debug 2")
	if _, report := imported(t, file, nil); report != "" {
		t.Errorf("the report is\n%s", report)
	}
}

func TestTimeoutAboveTheIntervalKeepsTheInterval(t *testing.T) {
	file := strings.Replace(tracked, `"COMMAND"`, "/bin/ask\ninterval 3\ntimeout 10\nfall 5\nweight -20", 1)
	text, report := imported(t, file, nil)
	wantAll(t, text, `every = "3s", timeout = "10s", fall = 5`)
	if report != "" {
		t.Errorf("the report is\n%s", report)
	}
}

// Only the second of three nodes has programs.
func TestProgramsOfGroupsAndServicesStayOnTheirNode(t *testing.T) {
	file := func(group, service string) *fstest.MapFile {
		text := "vrrp_script ask {\nscript /bin/ask\n}\n" + instanceWith("1", "") + instanceWith("2", "") +
			"vrrp_sync_group G {\ngroup {\nV1\nV2\n}\n" + group + "\n}\n" +
			directService("192.0.2.1 80", service+"\nreal_server 192.0.2.11 80 {\n}\n")
		return &fstest.MapFile{Data: []byte(text)}
	}
	files := fstest.MapFS{
		"a": file("", ""),
		"c": file("", ""),
		"b": file("notify_master /bin/promote\ntrack_script {\nask\n}", "quorum_down /bin/page"),
	}
	result, err := Import(files, []Source{{Node: "a", Path: "/a"}, {Node: "b", Path: "/b"}, {Node: "c", Path: "/c"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"/bin/promote", "/bin/ask", "/bin/page"} {
		want := "in b|b.*) exec " + program + ` \"$@\";; esac`
		if strings.Count(result.Text, want) != 1 {
			t.Errorf("%s does not run only on b:\n%s", program, result.Text)
		}
	}
}

func TestFileWithoutAnInstanceGetsNoAdviceOnTheSwitch(t *testing.T) {
	const service = "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method DR\nreal_server 192.0.2.11 80 {\n}\n}\n"
	if got := notesToDo(t, service, service); strings.Contains(got, "cannot switch node by node") {
		t.Errorf("the report has advice for a VRRP instance:\n%s", got)
	}
}

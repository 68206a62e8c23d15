package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"
)

// instanceWith returns a vrrp_instance with further lines.
func instanceWith(id, lines string) string {
	return "vrrp_instance V" + id + " {\ninterface eth0\nvirtual_router_id " + id +
		"\nvirtual_ipaddress {\n192.0.2." + id + "/24\n}\n" + lines + "\n}\n"
}

func signedBy(number, key, more string) string {
	return "auth_hmac {\nkey " + number + " " + key + "\nactive_key " + number + "\n" + more + "\n}"
}

func TestImportReportsWhatItCannotKeep(t *testing.T) {
	const script = "vrrp_script s {\nscript /usr/local/bin/x\nuser nobody adm\n}\n"
	for _, test := range []struct{ name, text, want, not string }{
		{"a key for each instance",
			instanceWith("1", signedBy("1", "secret1", "")) + instanceWith("2", signedBy("1", "secret2", "")),
			"signs with a different key", "secret"},
		{"one key", instanceWith("1", signedBy("1", "secret1", "")) + instanceWith("2", signedBy("1", "secret1", "")),
			"write its keys", "different key"},
		{"numbers that only grow", instanceWith("1", signedBy("1", "k", "anti_replay monotonic")),
			"anti_replay monotonic: remove it", "time_window"},
		{"a long window", instanceWith("1", signedBy("1", "k", "anti_replay time\ntime_window 300")),
			"time_window 300: remove it", "anti_replay"},
		{"a key from the environment", instanceWith("1", signedBy("1", "file:${_ENV CREDENTIALS_DIRECTORY}/key", "")),
			`hmac = "enforce"`, "_ENV"},
		{"an argument from the environment", instanceWith("1", `notify_master "/usr/local/bin/x ${_ENV SITE}"`),
			"${_ENV SITE}: keepalived takes this from its environment", `SITE}"`},
		{"the group of a script", script + instanceWith("1", "track_script {\ns\n}"),
			"adm: haldir runs a program with the groups of its user", "unknown"},
		{"the group of a notification", instanceWith("1", "notify_master /usr/local/bin/x nobody adm"),
			"add nobody to it", "unknown"},
		{"a MAC address", instanceWith("1", "use_vmac vm0 02:00:00:00:99:01"),
			"02:00:00:00:99:01: haldir uses the MAC address of the standard", "unknown"},
		{"a no-break space", instanceWith("1", "priority\u00a0101"), "invisible character U+00A0", "U+00A1"},
		{"a no-break space in a comment", instanceWith("1", "priority 101 # a\u00a0b"), "101", "invisible"},
	} {
		text, report := imported(t, test.text, map[string]string{"/usr/local/bin/x": "#!/bin/sh\n"})
		if all := text + report; !strings.Contains(all, test.want) || strings.Contains(all, test.not) {
			t.Errorf("%s: want %q and no %q in\n%s", test.name, test.want, test.not, all)
		}
	}
}

func TestImportRefusesToGuessTheEnvironment(t *testing.T) {
	files := fstest.MapFS{"k.conf": {Data: []byte("$P=${_ENV PRIORITY}\n" + instanceWith("1", "priority $P"))}}
	_, err := Import(files, []Source{{Path: "/k.conf", Name: "k.conf"}})
	const want = "k.conf:8: ${_ENV PRIORITY}: keepalived takes this from its environment"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Error(err)
	}
}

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

// signedBy returns an auth_hmac block with one key, which is active, and further lines.
func signedBy(number, key, more string) string {
	return "auth_hmac {\nkey " + number + " " + key + "\nactive_key " + number + "\n" + more + "\n}"
}

func TestImportReportsWhatItCannotKeep(t *testing.T) {
	const script = "vrrp_script s {\nscript /usr/local/bin/x\nuser nobody adm\n}\n"
	tests := []struct{ name, text, want, not string }{
		{
			name: "a key for each instance",
			text: instanceWith("1", signedBy("1", "secret1", "")) + instanceWith("2", signedBy("1", "secret2", "")),
			want: "signs with a different key",
			not:  "secret",
		},
		{
			name: "a delay at the start",
			text: "global_defs {\nvrrp_startup_delay 30\n}\n" + instanceWith("1", ""),
			want: "spanning tree blocks after a boot, set portfast",
			not:  "unknown",
		},
		{
			name: "no swap",
			text: "global_defs {\nvrrp_no_swap\n}\n" + instanceWith("1", ""),
			want: "vrrp_no_swap: needs no setting",
			not:  "unknown",
		},
		{
			name: "the retries of HTTP in another check",
			text: instanceWith("1", "") +
				"virtual_server 192.0.2.1 80 {\nreal_server 192.0.2.11 80 {\nTCP_CHECK {\nnb_get_retry 3\n}\n}\n}\n",
			want: "write retry",
			not:  "brace",
		},
		{
			name: "one key",
			text: instanceWith("1", signedBy("1", "secret1", "")) + instanceWith("2", signedBy("1", "secret1", "")),
			want: "write its keys",
			not:  "different key",
		},
		{
			name: "numbers that only grow",
			text: instanceWith("1", signedBy("1", "k", "anti_replay monotonic")),
			want: "anti_replay monotonic: remove it",
			not:  "time_window",
		},
		{
			name: "a long window",
			text: instanceWith("1", signedBy("1", "k", "anti_replay time\ntime_window 300")),
			want: "time_window 300: remove it",
			not:  "anti_replay",
		},
		{
			name: "a key from the environment",
			text: instanceWith("1", signedBy("1", "file:${_ENV CREDENTIALS_DIRECTORY}/key", "")),
			want: `hmac = "enforce"`,
			not:  "_ENV",
		},
		{
			name: "an argument from the environment",
			text: instanceWith("1", `notify_master "/usr/local/bin/x ${_ENV SITE}"`),
			want: "${_ENV SITE}: keepalived takes this from its environment",
			not:  `SITE}"`,
		},
		{
			name: "the group of a script",
			text: script + instanceWith("1", "track_script {\ns\n}"),
			want: "adm: haldir runs a program with the groups of its user",
			not:  "unknown",
		},
		{
			name: "the group of a notification",
			text: instanceWith("1", "notify_master /usr/local/bin/x nobody adm"),
			want: "add nobody to it",
			not:  "unknown",
		},
		{
			name: "a MAC address",
			text: instanceWith("1", "use_vmac vm0 02:00:00:00:99:01"),
			want: "02:00:00:00:99:01: haldir uses the MAC address of the standard",
			not:  "unknown",
		},
		{
			name: "a no-break space",
			text: instanceWith("1", "priority\u00a0101"),
			want: "invisible character U+00A0",
			not:  "U+00A1",
		},
		{
			name: "a no-break space in a comment",
			text: instanceWith("1", "priority 101 # a\u00a0b"),
			want: "101",
			not:  "invisible",
		},
	}
	for _, test := range tests {
		text, report := imported(t, test.text, map[string]string{"/usr/local/bin/x": "#!/bin/sh\n"})
		all := text + report
		if !strings.Contains(all, test.want) || strings.Contains(all, test.not) {
			t.Errorf("%s: want %q and no %q in\n%s", test.name, test.want, test.not, all)
		}
	}
}

func TestImportRefusesToGuessTheEnvironment(t *testing.T) {
	text := "$P=${_ENV PRIORITY}\n" + instanceWith("1", "priority $P")
	files := fstest.MapFS{"k.conf": {Data: []byte(text)}}
	_, err := Import(files, []Source{{Path: "/k.conf", Name: "k.conf"}})
	const want = "k.conf:8: ${_ENV PRIORITY}: keepalived takes this from its environment"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Error(err)
	}
}

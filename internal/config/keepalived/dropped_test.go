package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// withCheck returns a file whose only real server has a check.
func withCheck(kind, lines string) string {
	return instance + directService("192.0.2.1 80", realServer("192.0.2.11 80", kind+" {\n"+lines+"\n}\n"))
}

func TestDifferencesAreReportedOnlyWhereTheyMatter(t *testing.T) {
	process := func(lines string) string {
		return "vrrp_track_process p {\n" + lines + "\n}\n" + withLines(instance, "track_process {\np\n}")
	}
	peers := func(lines string) string { return withLines(instance, "unicast_peer {\n"+lines+"\n}") }
	vip := func(line string) string { return withLines(instance, "virtual_ipaddress_excluded {\n"+line+"\n}") }
	script := func(lines string) string { return strings.Replace(tracked, `"COMMAND"`, "/bin/ask\n"+lines, 1) }
	const faults = "unicast_fault_no_peer"
	tests := []struct{ says, differs, same string }{
		{"whatever its arguments", process("process a -x\nquorum_max 2"), process("process a\nquorum_max 2")},
		{"became 99s", process("process a\ndelay 300"), process("process a\ndelay 99")},
		{"the lowest applies: 250", peers("192.0.2.8 min_ttl 255\n192.0.2.9 min_ttl 250"),
			peers("192.0.2.8 min_ttl 250\n192.0.2.9 min_ttl 250")},
		{"deprecated", vip("2001:db8::1 preferred_lft forever"), vip("2001:db8::1 preferred_lft 0")},
		{"duplicate address", vip("2001:db8::1 -nodad"), vip("2001:db8::1")},
		{"init_fail", script("init_fail\nrise 3"), script("init_fail")},
		{faults, withLines(instance, faults), withLines(peers("192.0.2.8"), faults)},
		{"HTTP/1.1", withCheck("HTTP_GET", "http_protocol 1.0"), withCheck("HTTP_GET", "http_protocol 1.1")},
	}
	for _, test := range tests {
		_, report := imported(t, test.differs, nil)
		wantAll(t, report, test.says)
		_, report = imported(t, test.same, nil)
		wantNone(t, report, test.says)
	}
}

// If haldir drops the adverts of a peer that keepalived accepted, both become master.
func TestAdvertsOfEveryPeerAreAccepted(t *testing.T) {
	const lists = "unicast_peer {\n192.0.2.8 min_ttl 255\n}\nunicast_peer {\n192.0.2.9\n}"
	text, _ := imported(t, withLines(instance, lists), nil)
	wantAll(t, text, `peers = ["192.0.2.8", "192.0.2.9"]`)
	wantNone(t, text, "min_ttl")
}

func TestChecksKeepTheirSource(t *testing.T) {
	for _, kind := range []string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "PING_CHECK"} {
		text, report := imported(t, withCheck(kind, "bindto 192.0.2.7"), nil)
		wantAll(t, text, "\nsource = \"192.0.2.7\"\n")
		wantAll(t, report, "a node that lacks this address")
		text, _ = imported(t, withCheck(kind, "bind_if eth1"), nil)
		wantAll(t, text, "\nsource = \"eth1\"\n")
	}
}

// A node can't check from the other node's address, so its pool would stay empty.
func TestSourceOfOneNodeIsNotGivenToTheOther(t *testing.T) {
	for other, kept := range map[string]bool{"bindto 192.0.2.7": true, "bindto 192.0.2.8": false, "": false} {
		result, err := Import(fstest.MapFS{
			"a": {Data: []byte(withCheck("TCP_CHECK", "bindto 192.0.2.7"))},
			"b": {Data: []byte(withCheck("TCP_CHECK", other))},
		}, filesOfPair)
		testenv.Must(t, err)
		report := reportOf(result)
		if strings.Contains(result.Text, "source") != kept || strings.Contains(report, "differs between") == kept {
			t.Errorf("with %q on the other node:\n%s\n%s", other, result.Text, report)
		}
	}
}

func TestFileOfAFileCheckIsNotCalledUnused(t *testing.T) {
	const files = "track_file read {\nfile /a\n}\ntrack_file unread {\nfile /b\n}\n"
	_, report := imported(t, files+withCheck("FILE_CHECK", "track_file read"), nil)
	wantAll(t, report, "track_file unread: keepalived does not use it", "even if the file took it out of the pool")
	wantNone(t, report, "track_file read")
}

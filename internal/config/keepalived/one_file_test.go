package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// importOneOfTwo imports the file of lvs1, with only the priority of lvs2.
func importOneOfTwo(t *testing.T, file string) (text, report string) {
	t.Helper()
	files := fstest.MapFS{"a": {Data: []byte(file)}}
	result, err := Import(files, []Source{filesOfPair[0], {Node: "lvs2", Priority: 90}})
	testenv.Must(t, err)
	return result.Text, reportOf(result)
}

// withDatabase returns a file whose service has one real server with some lines, and further lines.
func withDatabase(ofServer, ofService string) string {
	return instance + directService("192.0.2.1 3306", realServer("192.0.2.11 3306", ofServer)+ofService)
}

const (
	connects      = "TCP_CHECK {\n}\n"
	stopsWhenDown = "notify_down \"/usr/bin/pkill keepalived\"\n"
)

func TestADatabaseFromOneFileIsLocalIfItDecidesTheTakeover(t *testing.T) {
	text, report := importOneOfTwo(t, withDatabase(connects+stopsWhenDown, ""))
	wantAll(t, text, `address = "local"`, `{ service = "mysql", below = "quorum" }`)
	wantNone(t, text, "192.0.2.11")
	wantAll(t, report, `became "local"`)

	second := realServer("192.0.2.12 3306", connects)
	at := func(server string) string {
		return strings.Replace(withDatabase(connects+stopsWhenDown, ""), "192.0.2.11 3306", server, 1)
	}
	for _, file := range []string{
		withDatabase(connects, ""), withDatabase(connects+stopsWhenDown, second), at("10.1.0.11 3306"), at("192.0.2.11 3307"),
	} {
		text, _ := importOneOfTwo(t, file)
		wantNone(t, text, `"local"`)
	}
}

func TestValuesThatMayBelongToOneNodeAreNamed(t *testing.T) {
	second := realServer("192.0.2.12 3306", connects)
	tests := []struct{ named, file string }{
		{"192.0.2.11", withDatabase(connects, "")},
		{"192.0.2.11", withDatabase(stopsWhenDown+"MISC_CHECK {\nmisc_path \"/bin/ask -h192.0.2.11\"\n}\n", "")},
		{"10.0.0.2", withDatabase(stopsWhenDown+"TCP_CHECK {\nconnect_ip 10.0.0.2\n}\n", "")},
		{"192.0.2.2", withDatabase(connects, second+"sorry_server 192.0.2.2 3306\n")},
		{"192.0.2.2", trackedBy("/bin/curl http://192.0.2.2:80/")},
		{"2001:db8::2", trackedBy("/bin/curl http://[2001:db8::2]:80/")},
		{"lvs2", withLines(instance, `notify_backup "/bin/follow lvs2.example.org"`)},
		{"192.0.2.2", withLines(instance, "virtual_routes {\n10.0.0.0/8 via 192.0.2.9 src 192.0.2.2\n}")},
		{"192.0.2.2", withLines(instance, "virtual_rules {\nfrom 192.0.2.2 table 7\n}")},
		{"", withLines(instance, "virtual_routes {\n10.0.0.0/8 via 192.0.2.9 src 192.0.2.1\n}")},
		{"", withLines(instance, "virtual_rules {\nfrom 192.0.2.0/24 table 7\n}")},
		{"", trackedBy("/bin/curl 127.0.0.1 192.0.2.1")},
		{"", withDatabase(connects, second)},
	}
	const note = ": now applies to all nodes, but only one file was read"
	for _, test := range tests {
		_, report := importOneOfTwo(t, test.file)
		if test.named == "" {
			wantNone(t, report, note)
		} else {
			wantAll(t, report, ": "+test.named+note)
		}
		_, report = importPair(t, test.file, test.file)
		wantNone(t, report, note)
	}
}

func TestValuesOfTheFirstFileDoNotWinSilently(t *testing.T) {
	const process = "vrrp_track_process db {\nprocess mysqld OWN\n}\n"
	for _, file := range []string{
		"global_defs {\nlvs_sync_daemon OWN VI_1\n}\n" + instance,
		process + withLines(instance, "track_process {\ndb\n}"),
	} {
		_, report := importPair(t, file, strings.Replace(file, "OWN", "other", 1))
		wantAll(t, report, "is different on lvs2")
	}
	_, report := importPair(t, withDatabase(connects, ""), instance)
	wantAll(t, report, "virtual_server: is missing on lvs2")
}

func TestTheReportBeginsWithACheckThatStopsKeepalived(t *testing.T) {
	const stop = "/usr/bin/pkill keepalived"
	for _, file := range []string{trackedBy(stop), withDatabase("MISC_CHECK {\nmisc_path \""+stop+"\"\n}\n", "")} {
		_, report := importOneOfTwo(t, file)
		first, rest, _ := strings.Cut(report, "\n")
		wantAll(t, first, "stops keepalived", "`exit 1`")
		wantAll(t, rest, "script_user")
	}
}

func TestTheReportNamesTheValueThatKeepsConnections(t *testing.T) {
	checked := withDatabase(connects, "")
	tests := []struct {
		notes int
		file  string
	}{
		{1, checked + directService("192.0.2.1 80", realServer("192.0.2.11 80", connects))},
		{0, withDatabase("", "")},
		{0, withDatabase(connects, "inhibit_on_failure\n")},
		{0, strings.Replace(checked, "protocol TCP", "protocol UDP", 1)},
	}
	for _, test := range tests {
		text, report := importOneOfTwo(t, test.file)
		wantNone(t, text, `"drain"`)
		if got := strings.Count(report, `on_failure = "drain"`); got != test.notes {
			t.Errorf("%d notes, want %d, for\n%s", got, test.notes, test.file)
		}
	}
}

package stories

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestPlayAccountsForEachStep(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	testenv.Root(t)
	spec, err := lab.ParseSpec(`
[lab]
forward = "none"
[[step]]
do = "kill"
node = "d1"
process = "director"
for = "1s"
[[step]]
do = "crash"
node = "d1"
for = "2s"
[[step]]
do = "reboot"
node = "d1"
for = "3s"
`)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	options := lab.PlayOptions{
		Options: lab.Options{Haldir: haldirBinary(t)},
		Spec:    spec,
		Out:     &out,
		JSON:    true,
	}
	if err := lab.Play(t.Context(), options); err != nil {
		t.Fatal(err)
	}
	var reports []traffic.Report
	if err := json.Unmarshal(out.Bytes(), &reports); err != nil {
		t.Fatalf("%v in %s", err, out.Bytes())
	}
	killed, _ := lab.Find(reports, "udp", "1 kill the director of d1")
	if killed.Sent == 0 || killed.Failed() != 0 {
		t.Errorf("with a process killed %d of %d requests failed, want 0: %+v until %v",
			killed.Failed(), killed.Sent, killed.Episodes, killed.To)
	}
	crashed, _ := lab.Find(reports, "udp", "2 crash d1")
	hasGap := crashed.Gap.Duration >= 2*spec.Lab.Interval
	if !hasGap || crashed.Server("d2").Answered == 0 {
		t.Errorf("with the master crashed the gap is %v and d2 answered %d, want a gap and answers",
			crashed.Gap.Duration, crashed.Server("d2").Answered)
	}
	back, _ := lab.Find(reports, "udp", "3 reboot d1")
	if back.Server("d1").Answered == 0 {
		t.Errorf("after the reboot d1 answered nothing: %+v", back.Servers)
	}
}

// The report combines what the client, the network and the directors recorded.
func TestPlayWritesTheReportOfADrill(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	testenv.Root(t)
	spec, err := lab.ParseSpec(`
[lab]
forward = "none"
[[step]]
do = "stop"
node = "d1"
`)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	options := lab.PlayOptions{
		Options: lab.Options{Haldir: haldirBinary(t)},
		Spec:    spec,
		Out:     &out,
		HTML:    true,
	}
	if err := lab.Play(t.Context(), options); err != nil {
		t.Fatal(err)
	}
	page := out.String()
	wanted := []string{
		"<!DOCTYPE html>", "Step: stop d1.", "Advert for lab: the master resigns.",
		"192.0.2.100 is announced by ARP", "by d1 ", "192.0.2.100:8000",
	}
	for _, want := range wanted {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if !strings.HasPrefix(page, "<!DOCTYPE") {
		t.Errorf("something else precedes the page: %.100q", page)
	}
}

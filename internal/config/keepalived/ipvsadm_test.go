package keepalived

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestIPVS(t *testing.T) {
	const table = `-A -t 192.0.2.100:80 -s wlc -p 300 -M 255.255.255.0
-a -t 192.0.2.100:80 -r 192.0.2.11:80 -g -w 1
-a -t 192.0.2.100:80 -r 192.0.2.12:80 -g -w 2 -x 100 -y 50
-A -u [2001:db8::1]:53 -s rr -o
-a -u [2001:db8::1]:53 -r [2001:db8::11]:5353 -m -w 1
-A -f 7 -s wrr
-a -f 7 -r 192.0.2.11:0 -i -w 1
-A --sctp-service 192.0.2.100:99 -s mh -b flag-1
-a --sctp-service 192.0.2.100:99 -r 192.0.2.11:99 -g -w 1
bogus
-A -t lvs:http -s rr
-a -t lvs:http -r web1:http -g -w 1
-A -t 192.0.2.100:http -s rr
`
	result, err := ImportIPVS("table", strings.NewReader(table))
	if err != nil {
		t.Fatal(err)
	}
	wanted := []string{
		`listen = ["192.0.2.100:80"]
scheduler = "wlc"
forward = "dr"
persistence = "5m"
persistence_mask = "255.255.255.0"
`,
		`address = "192.0.2.12"
weight = 2
upper = 100
lower = 50
`,
		`listen = ["[2001:db8::1]:53"]
protocol = "udp"
scheduler = "rr"
forward = "nat"
one_packet = true
`,
		"address = \"[2001:db8::11]:5353\"\n",
		"\n# fwmark = 7\n",
		`protocol = "sctp"
scheduler = "mh"
forward = "dr"
scheduler_flags = ["mh-fallback"]
`,
	}
	wantAll(t, result.Text, wanted...)
	wantAll(t, reportOf(result),
		"table:6: fwmark 7: is a comment",
		"table:10: bogus: ",
		"-a -t lvs:http -r web1:http -g -w 1: lvs:http: not numeric: save the table with ipvsadm-save -n (also :12)",
		"table:13: -A -t 192.0.2.100:http -s rr: 192.0.2.100:http: not numeric",
		"addresses: belong to no vrrp_instance",
	)
	_, err = ImportIPVS("table", strings.NewReader("server {}\n"))
	if err == nil || !strings.Contains(err.Error(), "not a table saved by ipvsadm-save") {
		t.Errorf("another file: %v", err)
	}
	_, err = ImportIPVS("table", strings.NewReader("-A -t lvs:http -s rr\n"))
	if err == nil || !strings.Contains(err.Error(), "table:1: lvs:http: not numeric") {
		t.Errorf("a table with names: %v", err)
	}
}

func TestTableWithManyAddresses(t *testing.T) {
	const many = 300
	var table strings.Builder
	for i := range many {
		const hostsPerNetwork = 200
		network := i / hostsPerNetwork
		host := i%hostsPerNetwork + 1
		four := fmt.Sprintf("10.1.%d.%d:80", network, host)
		six := fmt.Sprintf("[2001:db8::%x]:80", i+1)
		for _, service := range []string{four, six} {
			fmt.Fprintf(&table, "-A -t %s -s rr\n-a -t %[1]s -r 127.0.0.1:80 -g\n", service)
		}
	}
	result, err := ImportIPVS("table", strings.NewReader(table.String()))
	if err != nil {
		t.Fatal(err)
	}
	c := loadConfig(t, result.Text)
	held := len(c.VRRP[0].Addresses) + len(c.VRRP[0].Also)
	if len(c.Services) != 2*many || held != 2*many {
		t.Errorf("%d services at %d addresses, want %d", len(c.Services), held, 2*many)
	}
	report := reportOf(result)
	if !strings.Contains(report, "use [[anycast]] instead") {
		t.Errorf("the report does not point to anycast:\n%s", report)
	}
}

// endless is like /dev/zero.
type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }

func TestLargeInputIsRefused(t *testing.T) {
	if _, err := ImportIPVS("table", endless{}); !errors.Is(err, errTooLarge) {
		t.Errorf("an endless table: %v", err)
	}
	files := fstest.MapFS{
		"a": {Data: []byte(instance + "include b\n")},
		"b": {Data: make([]byte, maxInput+1)},
	}
	_, err := Import(files, []Source{{Path: "/a", Name: "a"}})
	if err == nil || !strings.HasPrefix(err.Error(), "reading /b: larger than 16 MiB") {
		t.Errorf("a large included file: %v", err)
	}
}

func TestServerWithoutWeightIsReported(t *testing.T) {
	const table = `-A -t 192.0.2.100:80 -s wlc
-a -t 192.0.2.100:80 -r 192.0.2.11:80 -g -w 0
-a -t 192.0.2.100:80 -r 192.0.2.12:80 -g -w 1
`
	result, err := ImportIPVS("table", strings.NewReader(table))
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, result.Text, "weight = 0")
	wantAll(t, reportOf(result), "table:2: 192.0.2.11: has weight 0")
}

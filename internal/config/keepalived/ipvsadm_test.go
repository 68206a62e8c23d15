package keepalived

import (
	"strings"
	"testing"
)

func TestIPVS(t *testing.T) {
	result, err := ImportIPVS("table", []byte(`-A -t 192.0.2.100:80 -s wlc -p 300 -M 255.255.255.0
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
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"listen = [\"192.0.2.100:80\"]\nscheduler = \"wlc\"\nforward = \"dr\"\npersistence = \"5m\"\npersistence_mask = \"255.255.255.0\"\n",
		"address = \"192.0.2.12\"\nweight = 2\nupper = 100\nlower = 50\n",
		"listen = [\"[2001:db8::1]:53\"]\nprotocol = \"udp\"\nscheduler = \"rr\"\nforward = \"nat\"\none_packet = true\n",
		"address = \"[2001:db8::11]:5353\"\n",
		"\n# fwmark = 7\n",
		"protocol = \"sctp\"\nscheduler = \"mh\"\nforward = \"dr\"\nscheduler_flags = [\"mh-fallback\"]\n",
	} {
		if !strings.Contains(result.Text, want) {
			t.Errorf("no %q in\n%s", want, result.Text)
		}
	}
	report := reported(result)
	for _, want := range []string{"table:6: fwmark 7: is a comment", "table:10: bogus: ", "-a -t lvs:http -r web1:http -g -w 1: lvs:http: not numeric: save the table with ipvsadm-save -n (also :12)", "table:13: -A -t 192.0.2.100:http -s rr: 192.0.2.100:http: not numeric", "addresses: belong to no vrrp_instance"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
	if _, err := ImportIPVS("table", []byte("server {}\n")); err == nil || !strings.Contains(err.Error(), "not a table saved by ipvsadm-save") {
		t.Errorf("another file: %v", err)
	}
	if _, err := ImportIPVS("table", []byte("-A -t lvs:http -s rr\n")); err == nil || !strings.Contains(err.Error(), "table:1: lvs:http: not numeric") {
		t.Errorf("a table with names: %v", err)
	}
}

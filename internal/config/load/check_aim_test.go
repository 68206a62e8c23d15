package load

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckThatPassesOnSilenceNeedsASecondOne(t *testing.T) {
	const (
		service = `[[service]]
name = "log"
listen = ["192.0.2.100:514"]
protocol = "udp"
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
check = [{ type = "udp", send = "x", silence_passes = true }%s]
`
		warning = "a server whose machine is off stays in the pool"
	)
	for second, want := range map[string]int{"": 1, `, { type = "ping" }`: 0} {
		c := loadText(t, minimal+fmt.Sprintf(service, second), testHost())
		if got := strings.Count(fmt.Sprint(c.Warnings), warning); got != want {
			t.Errorf("with %q: the warnings are %v", second, c.Warnings)
		}
	}
}

func TestCheckThatCanNeverPassGetsAWarning(t *testing.T) {
	const service = `[[service]]
name = "web"
listen = ["192.0.2.100:53"]
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
check = { %s }
`
	const dns = `type = "dns", name = "example.org", `
	tests := []struct{ check, want string }{ // want is empty if the check can pass
		{dns + `record = "A", expect = ["www.example.org"]`, "contains an address, not a name"},
		{dns + `record = "A", expect = ["2001:db8::7"]`, `record = "AAAA"`},
		{dns + `expect = ["192.0.2.7."]`, `record = "A"`},
		{dns + `record = "AAAA", expect = ["2001:0db8::7"]`, `"2001:db8::7"`},
		{dns + `record = "MX", expect = ["mail.example.org."]`, "begins with its preference"},
		{`type = "dns", name = "192.0.2.7", record = "PTR"`, "in-addr.arpa"},
		{`type = "dns", record = "A"`, "asks for the root"},
		{`type = "http", expect = { status = [204], body = "ok" }`, "has no body"},
		{dns + `record = "A", expect = ["192.0.2.7"]`, ""},
		{dns + `record = "AAAA", expect = ["2001:DB8::7"]`, ""},
		{dns + `record = "MX", expect = ["10 mail.example.org."]`, ""},
		{dns + `record = "TXT", expect = ["192.0.2.7"]`, ""},
		{`type = "dns", record = "NS"`, ""},
		{`type = "http", expect = { status = [200, 204], body = "ok" }`, ""},
	}
	for _, test := range tests {
		c := loadText(t, minimal+fmt.Sprintf(service, test.check), testHost())
		got := fmt.Sprint(c.Warnings)
		warned := strings.Contains(got, neverPasses)
		if warned != (test.want != "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: the warnings are %s, want %q", test.check, got, test.want)
		}
	}
}

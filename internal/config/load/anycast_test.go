package load

import (
	"strings"
	"testing"
)

const (
	anycastEdge    = "[[anycast]]\nname = 'routed'\naddresses = ['203.0.113.10']\n"
	anycastService = anycastEdge +
		"[[service]]\nname = 'web'\nlisten = ['203.0.113.10:80']\nreal = [{ address = '192.0.2.11' }]\n"
)

func TestAnycastMistakeGivesOneMessage(t *testing.T) {
	addresses := func(list string) string {
		return strings.Replace(anycastEdge, "'203.0.113.10'", list, 1)
	}
	listen := func(more string) string {
		return strings.Replace(anycastService, ":80'", ":80', "+more, 1)
	}
	tests := []struct{ text, want string }{
		{addresses("'203.0.113.10/24'"), "the routers would send the whole network"},
		{addresses("'fe80::1'"), "link-local"},
		{addresses("'example.org'"), "not an address"},
		{addresses("'203.0.113.10', '203.0.113.10/32'"), "already a virtual address"},
		{minimal + addresses("'192.0.2.100'"), "already a virtual address"},
		{minimal + strings.Replace(anycastEdge, "routed", "edge", 1), "block has this name"},
		{anycastEdge + addresses("'203.0.113.11'"), "block has this name"},
		{anycastEdge + "interface = 'lo'", "haldir realserver manages"},
		{anycastEdge + "interface = 'any7'", `no interface "any7"`},
		{addresses("'10.1.0.2'"), "the host's own address on eth10"},
		{anycastEdge + "track = [{ check = { port = 80, address = '203.0.113.10' } }]",
			"another node answers at this address"},
		{anycastEdge + "linger = '2m'", "out of range"},
		{anycastEdge + "track = [{ process = 'bird', weight = -10 }]", "no election and no priority"},
		{anycastEdge + "track = [{ service = 'nothing' }]", "nothing"},
		{anycastService + "forward = 'nat'", "may reach another node"},
		{anycastService + "forward = 'snat'", "may reach another node"},
		{anycastService + "scheduler = 'wlc'", "stateless by default"},
		{anycastService + "persistence = '5m'", "stateless by default"},
		{anycastService + "load = 'master'", "has no master"},
		{listen("'203.0.113.11:80'"), "no [[anycast]] or [[vrrp]] block has the address 203.0.113.11"},
		{minimal + listen("'192.0.2.100:80'"), "a service for each"},
	}
	for _, test := range tests {
		path := writeTempFile(t, "haldir.toml", test.text)
		_, err := Files(path, testHost())
		got := errorText(err)
		several := strings.Contains(got, "\n")
		if several || !strings.Contains(got, test.want) {
			t.Errorf("got %v, want only %q for\n%s", err, test.want, test.text)
		}
	}
}

func TestServiceAtAnycastAddressIsStatelessByDefault(t *testing.T) {
	tests := []struct {
		line, scheduler string
		stateless       bool
	}{
		{line: "", scheduler: "mh", stateless: true},
		{line: "stateless = false", scheduler: "wlc", stateless: false},
	}
	for _, test := range tests {
		path := writeTempFile(t, "haldir.toml", anycastService+test.line)
		s := load(t, path, testHost()).Services[0]
		if s.Stateless != test.stateless || s.Scheduler != test.scheduler {
			t.Errorf("with %q: stateless is %t, and the scheduler %s", test.line, s.Stateless, s.Scheduler)
		}
		if !s.LoadAlways {
			t.Errorf("with %q: the service is not always loaded", test.line)
		}
	}
}

func TestAnycastAddressInANetworkOfTheHostIsAWarning(t *testing.T) {
	host := testHost()
	host.RequireDirector = false // as in haldir check
	text := strings.Replace(anycastEdge, "203.0.113.10", "10.1.0.100", 1)
	c := loadText(t, text, host)
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0].Message, "in the network of eth10") {
		t.Errorf("got the warnings %v", c.Warnings)
	}
}

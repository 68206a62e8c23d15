package cli

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// fourConnections is the connection table of a kernel.
func fourConnections(_ context.Context, fn func(ipvsctl.Connection) bool) error {
	at := netip.MustParseAddrPort
	table := []ipvsctl.Connection{
		{
			Protocol: ipvsctl.TCP,
			State:    "ESTABLISHED",
			Expires:  899 * time.Second,
			Client:   at("198.51.100.2:36156"),
			Virtual:  at("192.0.2.100:80"),
			Dest:     at("192.0.2.11:8080"),
		},
		{
			Protocol: ipvsctl.TCP,
			State:    "FIN_WAIT",
			Expires:  time.Minute,
			Client:   at("198.51.100.3:36156"),
			Virtual:  at("192.0.2.100:80"),
			Dest:     at("192.0.2.12:8080"),
		},
		{
			Protocol: ipvsctl.TCP,
			State:    "NONE",
			Expires:  295 * time.Second,
			Client:   at("198.51.100.2:0"),
			Virtual:  at("192.0.2.100:80"),
			Dest:     at("192.0.2.11:8080"),
		},
		{
			Protocol: ipvsctl.UDP,
			State:    "UDP",
			Expires:  298 * time.Second,
			Learned:  true,
			Client:   at("203.0.113.7:36156"),
			Virtual:  at("192.0.2.101:53"),
			Dest:     at("192.0.2.11:53"),
		},
	}
	for _, c := range table {
		if !fn(c) {
			break
		}
	}
	return nil
}

func TestPrintConnections(t *testing.T) {
	const listing = `tcp  198.51.100.2:36156       192.0.2.100:80           192.0.2.11:8080          ESTABLISHED  14m59s
tcp  198.51.100.3:36156       192.0.2.100:80           192.0.2.12:8080          FIN_WAIT     1m
tcp  198.51.100.2:0           192.0.2.100:80           192.0.2.11:8080          TEMPLATE     4m55s
udp  203.0.113.7:36156        192.0.2.101:53           192.0.2.11:53            UDP          4m58s, learned
`
	all := strings.Split(listing, "\n")
	web := map[netip.AddrPort]bool{netip.MustParseAddrPort("192.0.2.100:80"): true}
	tests := map[string]struct {
		real, client string
		virtual      map[netip.AddrPort]bool
		named        []netip.AddrPort
		want         []int // indexes into all
		sum          string
	}{
		"all":             {want: []int{0, 1, 2, 3}, sum: "3 connections, 1 template"},
		"a service":       {virtual: web, want: []int{0, 1, 2}, sum: "2 connections, 1 template"},
		"a server":        {real: "192.0.2.11", want: []int{0, 2, 3}, sum: "2 connections, 1 template"},
		"a server's port": {real: "192.0.2.11:53", want: []int{3}, sum: "1 connection, 0 templates"},
		"a client":        {client: "198.51.100.2", want: []int{0, 2}, sum: "1 connection, 1 template"},
		"a network":       {client: "198.51.100.9/24", want: []int{0, 1, 2}, sum: "2 connections, 1 template"},
		"a name": {
			named: []netip.AddrPort{
				netip.MustParseAddrPort("192.0.2.12:8080"), netip.MustParseAddrPort("192.0.2.11:53"),
			},
			want: []int{1, 3},
			sum:  "2 connections, 0 templates",
		},
		"all of it": {
			real:    "192.0.2.11",
			client:  "198.51.100.2",
			virtual: web,
			want:    []int{0, 2},
			sum:     "1 connection, 1 template",
		},
		"nothing":          {real: "192.0.2.99", sum: "0 connections, 0 templates"},
		"another protocol": {client: "2001:db8::/64", sum: "0 connections, 0 templates"},
	}
	const asText, asJSON = false, true
	for name, test := range tests {
		var f connectionFilter
		if err := f.parse(test.real, test.client); err != nil {
			t.Fatal(err)
		}
		f.virtual = test.virtual
		f.named = test.named
		want := ""
		for _, i := range test.want {
			want += all[i] + "\n"
		}
		want += test.sum + "\n"
		var out bytes.Buffer
		err := printConnections(t.Context(), &out, fourConnections, f, asText)
		if err != nil || out.String() != want {
			t.Errorf("%s: %v\n%swant\n%s", name, err, out.String(), want)
		}
	}
	var out bytes.Buffer
	const first = `{"protocol":"tcp","client":"198.51.100.2:36156","virtual":"192.0.2.100:80",` +
		`"real":"192.0.2.11:8080","state":"ESTABLISHED","expires_s":899}`
	err := printConnections(t.Context(), &out, fourConnections, connectionFilter{}, asJSON)
	if err != nil {
		t.Errorf("as JSON: %v", err)
	}
	if lines := strings.Count(out.String(), "\n"); lines != 4 {
		t.Errorf("as JSON: %d lines, want 4", lines)
	}
	if !strings.HasPrefix(out.String(), first+"\n") {
		t.Errorf("as JSON:\n%swant this first:\n%s", out.String(), first)
	}
	unreadable := func(context.Context, func(ipvsctl.Connection) bool) error {
		return ipvsctl.ErrUnavailable
	}
	err = printConnections(t.Context(), &out, unreadable, connectionFilter{}, asText)
	if !errors.Is(err, ipvsctl.ErrUnavailable) {
		t.Errorf("without ipvs: %v", err)
	}
}

func TestInvalidConnectionFlags(t *testing.T) {
	var f connectionFilter
	tests := []struct{ real, client, want string }{
		{real: "web1", want: `--real "web1": expected an address with or without port`},
		{client: "198.51.100.0/33", want: `--client "198.51.100.0/33" is neither an address nor a network`},
	}
	for _, test := range tests {
		err := f.parse(test.real, test.client)
		if err == nil || err.Error() != test.want {
			t.Errorf("%v: %v", test, err)
		}
	}
}

func TestServicesAreFoundByName(t *testing.T) {
	status := api.Status{Services: []api.ServiceStatus{
		{Name: "web", Listen: "192.0.2.100:80"},
		{Name: "web", Listen: "192.0.2.100:443"},
		{Name: "dns", Listen: "192.0.2.101:53"},
	}}
	https := netip.MustParseAddrPort("192.0.2.100:443")
	if got := listeners(status, "web"); len(got) != 2 || !got[https] {
		t.Errorf("web is %v", got)
	}
	if got := listeners(status, "mail"); len(got) != 0 {
		t.Errorf("mail is %v, want nothing", got)
	}
}

package doctor

import (
	"net"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestEachFamilyIsJudgedByItself(t *testing.T) {
	testenv.HostOnly(t)
	const all4, all6 = "0.0.0.0:80 ", "[::]:80 "
	tests := map[string]struct {
		host     hostMaker
		old, new string // in trackerText
		sockets  string // each accepts one family
		remedy   string // empty if there is no gap
	}{
		"both":                  {host: master, sockets: all4 + all6},
		"neither":               {host: master},
		"only IPv4":             {host: master, sockets: all4, remedy: "bind :::80 v4v6"},
		"only IPv6":             {host: master, sockets: all6, remedy: "listen 80"},
		"only HTTPS has IPv6":   {host: master, sockets: all4 + "[::]:443", remedy: "listen [::]:80"},
		"IPv6 on loopback":      {host: director, sockets: all4 + "[::1]:80", remedy: "on IPv6 too"},
		"it may bind later":     {host: director, sockets: all4 + "[2001:db8::2]:80"},
		"it has not bound":      {host: master, sockets: all4 + "[2001:db8::2]:80", remedy: "on IPv6 too"},
		"a link-local address":  {host: master, old: "2001:db8::100", new: "fe80::100", sockets: all4},
		"no IPv6 address":       {host: master, old: `, "2001:db8::100/64"`, sockets: all4},
		"a port for monitoring": {host: master, old: "80", new: "8404", sockets: all4 + all6 + "0.0.0.0:8404"},
		"an HTTP monitor":       {host: master, old: "80", new: `8404, type = "http"`, sockets: "0.0.0.0:8404"},
		"beside a database":     {host: master, old: "80", new: "8404", sockets: "0.0.0.0:8404 0.0.0.0:5432 [::]:5432"},
		"beside SSH":            {host: master, old: "80", new: "25", sockets: "0.0.0.0:25 [::]:22", remedy: ":::25"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := c.host(t, "dr")
			w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, c.old, c.new, 1))
			for at := range strings.FieldsSeq(c.sockets) {
				w.listenInOneFamily(at)
			}
			found := w.inspect()
			remedy := join(found.Gaps, ", ", func(gap Gap) string { return gap.Remedy })
			if (remedy == "") != (c.remedy == "") || !strings.Contains(remedy, c.remedy) {
				t.Errorf("got %+v, want the remedy %q", found.Gaps, c.remedy)
			}
			if strings.HasSuffix(c.remedy, " too") && strings.Contains(remedy, "bind") {
				t.Errorf("the remedy %q may collide with one of %s", remedy, c.sockets)
			}
			if found.ClientPorts[0].State == Closed || len(found.Ports["edge"].Closed) > 0 {
				t.Errorf("the port counts as closed: %+v", found)
			}
		})
	}
}

func TestTrackerOfIPv6MissesTheSocketOfIPv4(t *testing.T) {
	testenv.HostOnly(t)
	w := master(t, "dr")
	w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, "port", `address = "::1", port`, 1))
	w.listen("0.0.0.0:80")
	if missed := w.inspect().ClientPorts[0].Missed; missed.String() != "0.0.0.0:80" {
		t.Errorf("the server is reported at %v", missed)
	}
}

func TestServerThatOnlyListensOnIPv6RefusesTheClientsOfAnIPv4VIP(t *testing.T) {
	w := master(t, "dr")
	w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, `, "2001:db8::100/64"`, "", 1))
	w.listen("127.0.0.1:80")
	w.listenInOneFamily("[::]:80")
	w.listen("0.0.0.0:9100") // doesn't make port 80 look like a monitoring port
	if got := w.inspect().ClientPorts[0]; got.State != Closed {
		t.Errorf("the port isn't closed: %+v", got)
	}
}

func (w *ward) listenInOneFamily(at string) {
	network := "tcp4"
	if strings.HasPrefix(at, "[") {
		network = "tcp6"
	}
	w.do(func() error {
		listener, err := net.Listen(network, at)
		if err == nil {
			w.t.Cleanup(func() { _ = listener.Close() })
		}
		return err
	})
}

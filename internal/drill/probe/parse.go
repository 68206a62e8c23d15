package probe

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// At returns the target with the protocol, the address and the path of a URL. Without a scheme, the protocol is TCP.
func (t Target) At(text string) (Target, error) {
	bad := fmt.Errorf("%q: expected the address of a service, such as 192.0.2.100:25, "+
		"tcp://192.0.2.100:25, udp://192.0.2.100:53 or http://192.0.2.100/path", text)
	if _, err := netip.ParseAddr(text); err == nil {
		bad = fmt.Errorf("%w; to measure a drill of that node, use --key", bad)
	}
	if !strings.Contains(text, "://") {
		text = "tcp://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Fragment != "" {
		return t, bad
	}
	hasPath := u.RequestURI() != "/"
	if hasPath && u.Scheme != "http" {
		return t, bad
	}
	port := u.Port()
	if port == "" && u.Scheme == "http" {
		port = "80"
	}
	hostPort := net.JoinHostPort(u.Hostname(), port)
	if t.Address, err = netip.ParseAddrPort(hostPort); err != nil {
		return t, bad
	}
	t.Protocol = u.Scheme
	if t.Protocol == "http" {
		t.Path = u.RequestURI()
	}
	return t, nil
}

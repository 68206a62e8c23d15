package probe

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

const (
	// MaxRate is the maximum number of requests per second to all targets together.
	MaxRate = 1000
	// MaxTime is the maximum duration of a probe.
	MaxTime = 10 * time.Minute
	// MaxLasting is the maximum number of connections to keep open to one target.
	MaxLasting = 100
	// DefaultTimeout is how long an answer may take. The kernel repeats a lost SYN after one second, so such a connection
	// always counts as lost.
	DefaultTimeout = 900 * time.Millisecond
)

// Options configures a probe.
type Options struct {
	Targets []Target `json:"targets"`
	// Timeout is how long an answer may take. Zero means DefaultTimeout.
	Timeout time.Duration `json:"timeout_ns,omitempty"`
	// Longest is the time after which the probe ends by itself. Zero means MaxTime.
	Longest time.Duration `json:"longest_ns,omitempty"`
	// Silent is set if the fault makes the node of the drill unreachable. Otherwise a probe that reaches neither that node
	// nor the services concludes that its own network has failed.
	Silent bool `json:"silent,omitempty"`
}

// Target is a service and the requests to it.
type Target struct {
	Service string         `json:"service,omitempty"` // its name in the configuration
	Address netip.AddrPort `json:"address"`
	// Protocol is udp, tcp or http. For tcp, an established connection is enough unless Expect or Who is set.
	Protocol string `json:"protocol"`
	Rate     int    `json:"rate"` // requests a second
	// Send is the request for udp and tcp. The answer must contain Expect.
	Send   []byte `json:"send,omitempty"`
	Expect []byte `json:"expect,omitempty"`
	// Path and Host belong to an HTTP request. Path defaults to "/", and Host defaults to the target's address. Status is
	// the status of a good answer. Zero means the status of the first answer, if that is below 500.
	Path   string `json:"path,omitempty"`
	Host   string `json:"host,omitempty"`
	Status int    `json:"status,omitempty"`
	// Who selects the part of an answer that identifies the server: "line" for the first line, or the name of an HTTP
	// header. It may be empty.
	Who string `json:"who,omitempty"`
	// Lasting is the number of connections to keep open until the end.
	Lasting int `json:"lasting,omitempty"`
}

// Checked returns the options with their defaults, or an error if they are invalid.
func (o Options) Checked() (Options, error) {
	if len(o.Targets) == 0 {
		return o, errors.New("there is no service to probe")
	}
	o.Timeout = cmp.Or(o.Timeout, DefaultTimeout)
	o.Longest = cmp.Or(o.Longest, MaxTime)
	if o.Timeout < time.Millisecond || o.Timeout > time.Minute {
		return o, fmt.Errorf("timeout %v: must be 1ms to 1m", o.Timeout)
	}
	if o.Longest < 0 || o.Longest > MaxTime {
		return o, fmt.Errorf("duration %v: must be 0s to %v", o.Longest, MaxTime)
	}
	rate := 0
	for _, t := range o.Targets {
		if err := t.check(); err != nil {
			return o, fmt.Errorf("probing %s: %w", t.Address, err)
		}
		rate += t.Rate
	}
	if rate > MaxRate {
		return o, fmt.Errorf("%d requests a second to all services together: must be between 1 and %d", rate, MaxRate)
	}
	return o, nil
}

func isSpaceOrControl(r rune) bool {
	const del = 0x7f
	return r <= ' ' || r == del
}

func (t Target) check() error {
	address := t.Address.Addr()
	hasAddressAndPort := t.Address.IsValid() && t.Address.Port() != 0
	unicast := !address.IsUnspecified() && !address.IsMulticast()
	hasHTTPOptions := t.Path != "" || t.Host != "" || t.Status != 0
	namesHeader := t.Who != "" && t.Who != "line"
	statusInRange := t.Status >= 100 && t.Status <= 599
	knownProtocol := t.Protocol == "udp" || t.Protocol == "tcp" || t.Protocol == "http"
	switch {
	case !hasAddressAndPort || !unicast:
		return errors.New("expected the address and port of a service")
	case !knownProtocol:
		return fmt.Errorf("protocol %q: must be udp, tcp or http", t.Protocol)
	case t.Rate < 1 || t.Rate > MaxRate:
		return fmt.Errorf("%d requests a second: must be 1 to %d", t.Rate, MaxRate)
	case t.Lasting < 0 || t.Lasting > MaxLasting:
		return fmt.Errorf("%d connections to keep open: must be 0 to %d", t.Lasting, MaxLasting)
	case t.Protocol == "udp" && t.Lasting > 0:
		return errors.New("UDP has no connections to keep open")
	case t.Protocol == "udp" && len(t.Send) == 0:
		return errors.New("a UDP service needs a request: say what to send")
	case t.Protocol == "http" && len(t.Send) > 0:
		return errors.New("an HTTP request consists of host and path: remove the text to send")
	case t.Protocol != "http" && hasHTTPOptions:
		return fmt.Errorf("path, host and status are valid only for HTTP, not for %s", t.Protocol)
	case t.Protocol != "http" && namesHeader:
		return fmt.Errorf("answers over %s have no header %q: use \"line\"", t.Protocol, t.Who)
	case t.Path != "" && !strings.HasPrefix(t.Path, "/"):
		return fmt.Errorf("path %q: must begin with /", t.Path)
	case strings.ContainsFunc(t.Path+t.Host+t.Who, isSpaceOrControl):
		return errors.New("path, host and header must not contain spaces or control characters")
	case t.Status != 0 && !statusInRange:
		return fmt.Errorf("HTTP status %d: must be 100 to 599", t.Status)
	}
	return nil
}

package probe

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
)

// maxTargets is the maximum number of probed addresses.
const maxTargets = 20

// Targets returns a target for each service of a configuration, with requests like those of its health checks. rate is
// the total number of requests per second. lasting is the number of connections to keep open to each TCP service. The
// result untested contains a sentence for each service that cannot be probed.
func Targets(cfg *config.Config, rate, lasting int) (targets []Target, untested []string) {
	limit := min(maxTargets, rate) // each target gets at least one request per second
	for _, s := range cfg.Services {
		t, why := targetOf(s)
		if why != "" {
			untested = append(untested, fmt.Sprintf("The service %s was not probed: %s.", s.Name, why))
			continue
		}
		if t.Protocol != "udp" {
			t.Lasting = lasting
		}
		for _, address := range firstOfEachFamily(s) {
			t.Address = address
			if len(targets) < limit {
				targets = append(targets, t)
				continue
			}
			note := fmt.Sprintf("The service %s was not probed at %s: the maximum is %d addresses.",
				s.Name, t.Address, len(targets))
			untested = append(untested, note)
		}
	}
	for i := range targets {
		targets[i].Rate = rate / len(targets)
	}
	return targets, untested
}

// firstOfEachFamily returns the first address and port of each family.
func firstOfEachFamily(s config.Service) []netip.AddrPort {
	all := slices.Clone(s.Endpoints())
	ipv4First := func(a, b netip.AddrPort) int {
		return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen())
	}
	sameFamily := func(a, b netip.AddrPort) bool {
		return a.Addr().Is4() == b.Addr().Is4()
	}
	slices.SortStableFunc(all, ipv4First)
	return slices.CompactFunc(all, sameFamily)
}

// targetOf returns the requests for a service, or the reason why it cannot be probed.
func targetOf(s config.Service) (t Target, why string) {
	t = Target{Service: s.Name, Protocol: s.Protocol}
	checks := s.Checks
	if len(checks) == 0 {
		checks = s.Real[0].Checks
	}
	for _, c := range checks {
		switch {
		case c.Port != 0 || c.Address.IsValid():
			// A check of a different port does not show how the service answers.
		case s.Protocol == "tcp" && c.Type == "http":
			var http healthcheck.HTTP
			if !decodeOptions(c, &http) {
				continue
			}
			if http.Method == "" || http.Method == "GET" {
				t.Protocol = "http"
				t.Path = http.Path
				t.Host = http.Host
				ranges := http.Expect.Status
				expectsOneStatus := len(ranges) == 1 && ranges[0].Low == ranges[0].High
				if expectsOneStatus {
					t.Status = ranges[0].Low
				}
				return t, ""
			}
		case s.Protocol == "tcp" && c.Type == "tcp":
			var tcp healthcheck.TCP
			if !decodeOptions(c, &tcp) {
				return t, ""
			}
			sendsSecret := secret.Hidden(string(tcp.Send))
			if len(tcp.Expect) > 0 && !sendsSecret {
				t.Send = tcp.Send
				t.Expect = tcp.Expect
			}
			return t, ""
		case s.Protocol == "udp" && c.Type == "udp":
			var udp healthcheck.UDP
			if !decodeOptions(c, &udp) {
				continue
			}
			hasRequest := len(udp.Send) > 0 && !secret.Hidden(string(udp.Send))
			if hasRequest && !udp.SilencePasses {
				t.Send = udp.Send
				t.Expect = udp.Expect
				return t, ""
			}
		case s.Protocol == "udp" && c.Type == "dns":
			var dns healthcheck.DNS
			const id = 0x4864 // arbitrary; the answer repeats it
			if !decodeOptions(c, &dns) {
				continue
			}
			if query, err := dns.Query(id); err == nil {
				t.Send = query
				t.Expect = binary.BigEndian.AppendUint16(nil, id)
				return t, ""
			}
		}
	}
	switch s.Protocol {
	case "tcp":
		return t, ""
	case "udp":
		return t, "it has no check of type udp or dns with a request to send"
	}
	return t, "a probe does not support " + s.Protocol
}

// decodeOptions reads the options of a check, and reports whether they are valid.
func decodeOptions(c config.Check, into any) bool {
	if c.Options == "" {
		return true
	}
	err := json.Unmarshal([]byte(c.Options), into)
	return err == nil
}

package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// publishedKinds lists the findings about ports that Docker publishes for containers.
var publishedKinds = []Kind{
	{"tracker-docker-proxy", Warning, "if the server in the container dies, the tracker passes and the address stays"},
}

// publishedPorts reports trackers that only test whether docker-proxy accepts a connection, which it does even if the
// container's server is dead. Only trackers on loopback addresses are affected, because NAT sends other connections
// straight to the container.
func (e *examination) publishedPorts() {
	for _, v := range e.blocks() {
		local := slicesx.Filter(e.Config.Trackers(v), func(t config.Tracker) bool {
			return t.Kind == config.TrackCheck && t.Address.IsLoopback()
		})
		for _, t := range local {
			port := t.Check.Port
			proxy, published := slicesx.Find(e.Host.Published, func(s facts.Server) bool {
				return s.At.Port() == port && s.Accepts(t.Address)
			})
			awaitsAnswer := slices.ContainsFunc(local, func(other config.Tracker) bool {
				return other.Check.Port == port && !onlyConnects(other.Check)
			})
			if published && !awaitsAnswer && e.firstTime("published port", port) {
				title := fmt.Sprintf("tracker %s reaches only docker-proxy, "+
					"which accepts connections even if the server in the container is dead", t.Name())
				evidence := fmt.Sprintf("docker-proxy listens on %s, and the tracker sends no request", proxy.At)
				e.found("tracker-docker-proxy", title, evidence, requestRemedy(port))
			}
		}
	}
}

// onlyConnects reports whether a check passes as soon as its connection is accepted.
func onlyConnects(c *config.Check) bool {
	if c.Type == track.TypePort {
		return c.Options == track.Encode(track.Port{Probe: false})
	}
	var options healthcheck.TCP
	return c.Type == "tcp" && c.Options.Decode(&options) == nil && len(options.Expect) == 0
}

// requestRemedy returns a remedy that suggests an HTTP or HTTPS check for port, in place of one that only connects.
func requestRemedy(port uint16) string {
	keys := fmt.Sprintf(`type = "http", port = %d`, port)
	usuallyTLS := port%1000 == 443
	if usuallyTLS {
		keys = fmt.Sprintf(`type = "https", port = %d, skip_verify = true`, port)
	}
	return fmt.Sprintf("write check = { %s }, or the type of the server's protocol; "+
		"haldir check tries it before you reload", keys)
}

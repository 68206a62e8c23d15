package load

import (
	"net/netip"
	"os/user"
	"strings"
)

const (
	socketLegal    = "an absolute path of at most 107 bytes"
	apiListenLegal = `an IP address with a port, such as "127.0.0.1:9512" or "[::1]:9512"`
)

// maxSocketPath is the size of sun_path in Linux, without the final NUL.
const maxSocketPath = 107

func parseSocket(path string) (string, problem) {
	absolute := strings.HasPrefix(path, "/")
	hasNUL := strings.ContainsRune(path, 0)
	if !absolute || hasNUL || len(path) > maxSocketPath {
		return "", problem{message: "not a valid path for a socket", legal: socketLegal}
	}
	return path, problem{}
}

func parseAPIListen(text string) (netip.AddrPort, problem) {
	listen, err := netip.ParseAddrPort(text)
	if err == nil && listen.Port() != 0 {
		return listen, problem{}
	}
	prob := problem{message: "not an address to listen on", legal: apiListenLegal}
	if rest, ok := strings.CutPrefix(text, "localhost:"); ok {
		prob.suggestion = `"127.0.0.1:` + rest + `"`
	}
	return listen, prob
}

func (l *loader) decodeAPI(t *table) {
	t.fill(apiKeys, &l.config.API)
	noDuplicates := refuseDuplicates[string]("this name occurs twice", hostNameLegal)
	hosts, _ := readList(t, "hosts", hostNameKind(), noDuplicates)
	l.config.API.Hosts = parsedValues(hosts)
	onLoopback := l.config.API.Listen.Addr().IsLoopback()
	if len(hosts) > 0 && t.valid("listen") && !onLoopback {
		l.found.warn(t.at("hosts"), problem{message: "has no effect, because listen is not an address on loopback"})
	}
	if group := l.config.API.Group; group != "" {
		if _, err := user.LookupGroup(group); err != nil {
			l.found.warn(t.at("group"), problem{
				message: "this host has no such group, so only root can read the status",
			})
		}
	}
}

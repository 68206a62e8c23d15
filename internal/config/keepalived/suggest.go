package keepalived

import (
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// proxyName matches the process of a well-known proxy, also in the name of a script such as check_nginx.sh.
var proxyName = lazyregexp.New(`haproxy|nginx|apache2|httpd|envoy|traefik|caddy|varnishd`)

// suggestProxy returns the advice to use the proxy setting, or "" unless a virtual router tracks a well-known proxy.
// The import doesn't write that setting, because it changes how the node behaves while it's paired with keepalived.
func (t *translator) suggestProxy() string {
	for _, r := range t.routers {
		for _, tr := range t.trackersOf(r) {
			if name := proxyName().FindString(strings.Join(tr.command, " ")); name != "" && len(t.services) == 0 {
				return fmt.Sprintf("Once all nodes run haldir, and if %[1]s runs on each of them, you can replace its "+
					"tracker with this line, using your own ports. Haldir then notices a hang too, and lets connections "+
					"finish after a handover (docs/keepalived.md#settings-to-add-afterward):\n"+
					"  proxy = { process = %[1]q, ports = [80, 443] }", name)
			}
		}
	}
	return ""
}

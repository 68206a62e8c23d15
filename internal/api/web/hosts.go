package web

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// OnlyFor refuses requests for a host that is no IP address, localhost or one of the names. Otherwise a web site
// could point its own name at loopback, and read the page through the browser of an operator. /metrics and
// /master/NAME answer to any name.
func OnlyFor(names func() []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target := url.URL{Host: r.Host}
		host := strings.TrimSuffix(target.Hostname(), ".")
		isHost := func(name string) bool {
			return strings.EqualFold(strings.TrimSuffix(name, "."), host)
		}
		_, err := netip.ParseAddr(host)
		isAddress := err == nil
		alwaysAllowed := isAddress || host == "" || isHost("localhost")
		forMachines := r.URL.Path == "/metrics" || strings.HasPrefix(r.URL.Path, "/master/")
		if alwaysAllowed || forMachines || slices.ContainsFunc(names(), isHost) {
			next.ServeHTTP(w, r)
			return
		}
		reason := "this page answers only to an IP address, localhost and the name of its node" +
			phrase.Remedy("add other names to hosts in [api]")
		refuse(w, reason, http.StatusMisdirectedRequest)
	})
}

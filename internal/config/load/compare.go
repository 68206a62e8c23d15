package load

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/secret"
)

const (
	compareExample = `["https://shop.example.org/"]`
	compareLegal   = "http or https URLs, as in " + compareExample
	// maxCompared keeps a proxy's answers within a status message.
	maxCompared = 8
)

// comparedURLs reads a proxy's compare setting. It returns nil only if the setting is missing.
func (t *table) comparedURLs(ports []uint16) []config.Secret {
	v, present := t.get("compare")
	if !present {
		return nil
	}
	all := []config.Secret{}
	if v.node.Kind == syntax.Array && len(v.node.Children) == 0 {
		return all
	}
	fields, _ := t.strings("compare", compareLegal)
	for i, f := range fields {
		u := webURL(f.value)
		var prob problem
		switch {
		case !f.good:
			continue
		case u == nil || portOfURL(u) == 0:
			prob = problem{message: "not an http or https URL", legal: "a list such as " + compareExample}
		case !slices.Contains(ports, portOfURL(u)):
			prob = problem{
				message: fmt.Sprintf("this URL's port, %d, is not one of the proxy's", portOfURL(u)),
				legal:   "a URL with a port that's in ports",
			}
		case slices.Contains(all, config.Secret(f.value)):
			prob = problem{message: "this URL occurs twice"}
		case i == maxCompared:
			prob = problem{message: "too many URLs", legal: fmt.Sprint("the main ", maxCompared)}
		}
		if t.found.accept(f.place, prob) {
			all = append(all, config.Secret(f.value))
		}
	}
	return all
}

// portOfURL returns the port of an http or https URL, or zero if it's invalid.
func portOfURL(u *url.URL) uint16 {
	port, err := strconv.ParseUint(cmp.Or(u.Port(), fmt.Sprint(webPorts[u.Scheme])), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(port)
}

// pagesOf returns the pages to request from a proxy at a loopback address.
func pagesOf(p *config.Proxy, loopback netip.Addr) (pages []config.Page) {
	urls := p.Compare
	if urls == nil {
		host := loopback.String()
		if loopback.Is6() {
			host = "[" + host + "]"
		}
		urls = []config.Secret{config.Secret("http://" + host + "/"), config.Secret("https://" + host + "/")}
	}
	for _, text := range urls {
		u := webURL(string(text))
		if !slices.Contains(p.Ports, portOfURL(u)) {
			continue
		}
		path := u.RequestURI()
		if !plainPath().MatchString(path) {
			path = "/" + secret.Mask
		}
		sum := sha256.Sum256([]byte(loopback.String() + " " + string(text)))
		page := config.Page{
			ID:      hex.EncodeToString(sum[:4]),
			URL:     text,
			Label:   u.Scheme + "://" + u.Host + path,
			Address: netip.AddrPortFrom(loopback, portOfURL(u)),
		}
		if _, err := netip.ParseAddr(u.Hostname()); err != nil {
			page.Host = u.Hostname()
		}
		pages = append(pages, page)
	}
	return pages
}

// secretList is the canonical form of a list in which every element may be a secret, unlike a command's program.
type secretList []string

// canonicalCompare returns a compare setting in the form that it has in a config.
func canonicalCompare(urls []config.Secret) secretList {
	texts := secretList{}
	for _, u := range urls {
		texts = append(texts, string(u))
	}
	slices.Sort(texts)
	return texts
}

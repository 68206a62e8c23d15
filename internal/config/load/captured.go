package load

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// warnCaptures warns of a route whose source a real server cannot answer.
func (doc *document) warnCaptures(b *vrrpBlock) {
	if len(b.routes) == 0 {
		return
	}
	warned := map[config.Route]bool{}
	for _, s := range doc.services {
		for _, c := range s.Captures(&b.VRRP) {
			if warned[c.Route] {
				continue
			}
			warned[c.Route] = true
			remedy := fmt.Sprintf("add a route without src for each such server, as in %q", c.Bypass().Text())
			if c.Route.Destination.IsSingleIP() {
				remedy = "remove src"
			}
			f, _ := slicesx.Find(b.routes, func(f listed[config.Route]) bool { return f.parsed == c.Route })
			doc.report.warn(f.place, problem{
				message: fmt.Sprintf("if the master reaches real server %s by this route, its checks fail, "+
					"because that server has %s too: if the status reports this route or that server, %s",
					c.Server, c.Route.Source, remedy),
			})
		}
	}
}

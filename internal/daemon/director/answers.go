package director

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
)

// syncAnswers begins a round of requests to this node's proxy if one is due.
func (d *Director) syncAnswers(v nodeview.View) {
	if pages := d.answers.Advance(v.Now, otherAnswers(v)); len(pages) > 0 {
		nodes := append([]string{v.Config.Node}, v.Config.Nodes()...)
		for i := range v.Peers { // the config doesn't name them if they share a priority
			nodes = append(nodes, v.Peers[i].Node)
		}
		d.goroutines.Go(func() { d.requestPages(nodes, pages) })
	}
}

// otherAnswers returns the reports of the other nodes that request pages from their proxies too.
func otherAnswers(v nodeview.View) (all []answers.Report) {
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Rounds.Begun != 0 && p.Node != v.Config.Node && !p.Silent(v.Now) {
			all = append(all, answers.ReportOf(p))
		}
	}
	return all
}

// requestPages carries out one round, and passes the results to the loop.
func (d *Director) requestPages(nodes []string, pages []config.Page) {
	host, _ := os.Hostname() // after an error, the other names still work
	ownNames := append(nodes, host)
	results := make([]answers.Result, len(pages))
	var requests sync.WaitGroup
	for i, page := range pages {
		requests.Go(func() { results[i] = d.RequestPage(d.env.Background, page, ownNames) })
	}
	requests.Wait()
	d.doUnlessEnded(func() {
		v := d.view(time.Now())
		d.answers.Finish(v.Now, results, otherAnswers(v))
	})
}

// AskProxies implements handover.Node.
func (n handoverNode) AskProxies(ctx context.Context) (round int64, err error) {
	err = n.d.doUnlessStopping(ctx, func() error {
		round = n.d.answers.Hurry(time.Now())
		return nil
	})
	return round, err
}

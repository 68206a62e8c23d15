package lab

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
)

const (
	// demoDownloads is the number of connections that the client opens before each step.
	demoDownloads = 5
	downloadPort  = 8001
	demoLinger    = 30 * time.Second
	// connectTimeout limits the opening of one connection.
	connectTimeout = 10 * time.Second
)

// withDownloads returns a cluster that also offers downloads, and lets them linger.
func (s Spec) withDownloads() Spec {
	download := Service{Name: "download", Protocol: "tcp", Port: downloadPort, Stream: true}
	s.Services = append(slices.Clone(s.Services), download)
	s.Lab.Linger = demoLinger
	return s
}

// startDownloads opens connections, to show what a step does to them.
func (d *demo) startDownloads(ctx context.Context) (open probe.Lasting, err error) {
	target := netip.AddrPortFrom(d.spec.VIP(), downloadPort)
	err = d.cluster.Node(Client).Do(func() error {
		open, err = probe.OpenLasting(ctx, target, demoDownloads, connectTimeout)
		return err
	})
	return open, err
}

// countDownloads records the state of the connections in the current act, and closes them.
func (d *demo) countDownloads(open probe.Lasting) {
	if len(open) == 0 {
		return
	}
	a := &d.acts[len(d.acts)-1]
	a.downloads = open.Count(time.Now())
	d.say("Of %d downloads that began before, %d continue, %d were reset, and %d hang.",
		a.downloads.Opened, a.downloads.Kept, a.downloads.Reset, a.downloads.Hanging)
	d.recorder.connections = append(d.recorder.connections,
		report.Step{Name: a.title, Lasting: a.downloads, MustSurvive: a.spotless})
}

// downloadsTable formats the states of the downloads after each step. It is empty if there were none.
func (d *demo) downloadsTable() string {
	rows := [][]string{{"open connections when", "kept", "reset", "hanging"}}
	for _, a := range d.acts {
		counts := a.downloads
		if counts.Opened > 0 {
			row := []string{a.title, fmt.Sprint(counts.Kept), fmt.Sprint(counts.Reset), fmt.Sprint(counts.Hanging)}
			rows = append(rows, row)
		}
	}
	if len(rows) == 1 { // only the heading
		return ""
	}
	note := fmt.Sprintf("After a handover, they finish on the old master (linger = %q). After a crash they cannot.",
		demoLinger)
	if d.spec.balances() {
		note += "\n  With [connection_sync], they would survive a crash too."
	}
	return fmt.Sprintf("\n%s\n  %s\n", table(rows), note)
}

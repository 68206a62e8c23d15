package stories

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
)

func TestDownloadsReportTheirServerAndTheirEnd(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	stream := lab.Service{Name: "download", Protocol: "tcp", Port: lab.ServicePort + 1, Stream: true}
	spec.Services = append(spec.Services, stream)
	c := newCluster(t, spec, lab.Options{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := timeoutContext(t, patience)
	d1 := c.Node("d1")
	must(lab.AddAddress(d1.NS, lab.Interface, lab.HostPrefix(lab.IPv4.Segment, lab.HostVIP)))
	must(d1.StartResponder(ctx))
	all, err := startDownloads(ctx, t, c, 2)
	must(err)
	must(all.GoOn(ctx))
	states := all.State()
	if len(states) != 2 {
		t.Fatalf("state = %+v, want two downloads", states)
	}
	for _, d := range states {
		if !d.Source.Addr().Is4() || d.Server != "d1" {
			t.Errorf("download = %+v, want it from d1 over IPv4", d)
		}
		if d.Bytes == 0 || d.Silence == 0 {
			t.Errorf("download = %+v, want data and the longest silence", d)
		}
		if d.Broken != "" {
			t.Errorf("the download broke: %+v", d)
		}
	}
	must(d1.StopResponder(ctx))
	for err == nil { // data can still be on its way
		err = all.GoOn(ctx)
	}
	if !strings.Contains(err.Error(), `from "d1" broke`) {
		t.Errorf("GoOn = %v, want a broken download", err)
	}
}

func TestDownloadsNeedAStreamingService(t *testing.T) {
	c := &lab.Cluster{Spec: lab.DefaultSpec(lab.ForwardNone)}
	_, err := startDownloads(t.Context(), t, c, 1)
	if err == nil || !strings.Contains(err.Error(), "stream = true") {
		t.Errorf("startDownloads = %v, want it to ask for a streaming service", err)
	}
}

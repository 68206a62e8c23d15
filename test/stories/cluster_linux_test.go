package stories

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// everyday lists the stories in `make test`. All others count as long.
var everyday = []string{
	"TestTheBackupTakesOverFromACrashedMachine",
	"TestServicesInEveryWayOfForwarding",
}

// newCluster builds a lab. At the end of the test it closes the lab and checks that nothing is left.
func newCluster(t *testing.T, spec lab.Spec, options lab.Options) *lab.Cluster {
	t.Helper()
	story, _, _ := strings.Cut(t.Name(), "/")
	if !slices.Contains(everyday, story) {
		testenv.Long(t)
	}
	if spec.Lab.Forward == lab.ForwardNone {
		testenv.HostOnly(t)
	} else {
		testenv.IPVS(t)
	}
	testenv.Root(t)
	if options.Log == nil {
		options.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	c, err := lab.New(spec, options)
	if err != nil {
		t.Fatal(err)
	}
	traces := []string{c.Dir(), namespacePath(c, "*")}
	t.Cleanup(func() {
		if t.Failed() {
			printLogs(t, c)
		}
		if err := c.Close(); err != nil {
			t.Errorf("closing the lab: %v", err)
		}
		for _, pattern := range traces {
			if left, _ := filepath.Glob(pattern); len(left) > 0 {
				t.Errorf("left behind: %s", left)
			}
		}
	})
	return c
}

// namespacePath returns the file of the lab's network namespace for the node with this name.
func namespacePath(c *lab.Cluster, node string) string {
	return strings.TrimSuffix(c.Node(lab.Switch).NS.Path(), lab.Switch) + node
}

func printLogs(t *testing.T, c *lab.Cluster) {
	paths, _ := filepath.Glob(filepath.Join(c.Dir(), "*", "*.log"))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err == nil && len(text) > 0 {
			t.Logf("%s:\n%s", path, text)
		}
	}
}

// timeoutContext returns a context that ends after d, or with the test.
func timeoutContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// mustAwait waits until done returns nil. It ends the test if ctx ends first.
func mustAwait(ctx context.Context, t *testing.T, what string, done func(context.Context) error) {
	t.Helper()
	err := lab.Await(ctx, what, done)
	testenv.Must(t, err)
}

// newBareCluster builds a lab without haldir. d1 has the virtual address and answers the client itself.
func newBareCluster(t *testing.T) *lab.Cluster {
	t.Helper()
	spec := lab.DefaultSpec(lab.ForwardNone)
	c := newCluster(t, spec, lab.Options{})
	d1 := c.Node("d1")
	if err := lab.AddAddress(d1.NS, lab.Interface, lab.HostPrefix(lab.IPv4.Segment, lab.HostVIP)); err != nil {
		t.Fatal(err)
	}
	if err := d1.StartResponder(timeoutContext(t, patience)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTheClientReachesANodeThroughTheRouter(t *testing.T) {
	c := newBareCluster(t)
	client, err := c.StartClient(timeoutContext(t, patience), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, stream := range []string{"udp", "tcp"} {
		err := client.Until(timeoutContext(t, patience), stream, "answers by d1", func(tick traffic.Tick) bool {
			return tick.Answered["d1"] > 0 && tick.Good() == tick.Sent
		})
		if err != nil {
			t.Error(err)
		}
	}
	reports, err := client.Stop(timeoutContext(t, patience))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		if r.Sent == 0 || r.Failed() != 0 {
			t.Errorf("report of %s = %+v, want requests, and no failure", r.Stream, r)
		}
		if r.Answered != r.Sent || r.Server("d1").Answered != r.Sent {
			t.Errorf("report of %s = %+v, want all answered by d1", r.Stream, r)
		}
	}
	udp, _ := lab.Find(reports, "udp", "start")
	// Linux sends packets with TTL 64, and the router subtracts 1.
	if got := udp.Server("d1").TTLs[63]; got != udp.Answered {
		t.Errorf("answers with TTL 63 = %d of %d (%v)", got, udp.Answered, udp.Server("d1").TTLs)
	}
}

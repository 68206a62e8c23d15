package stories

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// awaitReachable waits until b answers an ARP request of a.
func awaitReachable(t *testing.T, a, b *lab.Node) {
	t.Helper()
	testenv.Await(t, a.Name+" to reach "+b.Name, func() bool { return answersARP(t, a, b) })
}

// answersARP reports whether b answers one ARP request of a.
func answersARP(t *testing.T, a, b *lab.Node) bool {
	t.Helper()
	var answers []arp.Answer
	err := a.Do(func() (err error) {
		answers, err = arp.Probe(context.Background(), lab.Interface, b.Address, 200*time.Millisecond)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return len(answers) > 0
}

func readSysctl(t *testing.T, n *lab.Node, path string) string {
	t.Helper()
	var value []byte
	err := n.Do(func() (err error) {
		value, err = os.ReadFile(filepath.Join("/proc/sys", path))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(value))
}

package stories

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
)

// upgradeStory upgrades a director while a connection is open. The IPVS table must stay the same. The
// command itself compares the counters of the kernel before and after the upgrade.
func upgradeStory(ctx context.Context, t *testing.T, c *lab.Cluster, table []string) {
	t.Helper()
	d1 := c.Node("d1")
	before, err := d1.Processes()
	if err != nil {
		t.Fatal(err)
	}
	conn, _, err := callService(c, heldPort)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = hangUp(conn) }()
	out, err := d1.Haldir(ctx, "upgrade", "--run-dir", d1.RunDir())
	if err != nil || !strings.Contains(out, " IPVS objects kept unchanged\n") {
		t.Fatalf("upgrade: %v: %s", err, out)
	}
	t.Log(out)
	echo := []byte("still here")
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, err = conn.Write(echo)
	if err == nil {
		_, err = io.ReadFull(conn, echo)
	}
	if err != nil {
		t.Errorf("the open connection after the upgrade: %v", err)
	}
	got, err := ipvsRules(d1)
	if err != nil || !slices.Equal(got, table) {
		t.Errorf("after the upgrade the table is %q, %v, want %q", got, err, table)
	}
	after, err := d1.Processes()
	if err != nil || len(after) != len(before) {
		t.Fatalf("after the upgrade the processes are %v, %v", after, err)
	}
	for role, pid := range after {
		keptPID := pid == before[role]
		mustKeepPID := role == "supervisor"
		if keptPID != mustKeepPID {
			t.Errorf("the %s is process %d, was %d", role, pid, before[role])
		}
	}
}

package stories

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
)

// takeScript moves the address like a cloud, which ignores ARP: it changes a route on the router. The file "refuse"
// has the number of requests that it refuses first. The move itself takes 3 s.
const takeScript = `cd %s
refusals=$(cat refuse)
if [ "$refusals" -gt 0 ]; then
  echo $((refusals - 1)) >refuse
  echo "429 Too Many Requests" >&2
  exit 1
fi
sleep 3
router=$(cat router)
gateway=$(cat "$HALDIR_NODE")
ip -n "$router" route replace "$HALDIR_ADDRESSES" via "$gateway"`

// A planned handover waits for a slow cloud, and no request is lost.
func TestAHandoverWaitsForTheCloud(t *testing.T) {
	dir := t.TempDir()
	writeFile := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	spec := lab.DefaultSpec(lab.ForwardNone)
	const move = `[vrrp.move]
user = "root"
timeout = "1m"
take = ["/bin/sh", "-c", '''%s''']
`
	script := fmt.Sprintf(takeScript, dir)
	spec.Lab.Extra = fmt.Sprintf(move, script)
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	writeFile("router", c.Node(lab.Router).NS.Name)
	writeFile("refuse", "0")
	for _, n := range c.Nodes(lab.KindDirector) {
		writeFile(n.Name, n.Address.String())
	}
	p := startPair(t, c)
	p.awaitExactVerdict("OK: d1 holds the VIP, d2 can take over.")
	p.mark("failover")
	writeFile("refuse", "2")
	result := p.requestFailover(p.d1)
	if !result.Done {
		t.Fatalf("handover: %+v", result)
	}
	p.awaitServedBy("d2")
	p.awaitHolders(p.d2)

	p.mark("stop")
	writeFile("refuse", "2")
	p.stopDirector(p.d2)
	p.awaitServedBy("d1")
	p.await("d1 to have the address", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err == nil && !status.Routers[0].Moved.Here {
			err = fmt.Errorf("%+v", status.Routers[0].Moved)
		}
		return err
	})
	reports := p.stopClient()
	for _, phase := range []string{"failover", "stop"} {
		for _, stream := range p.Spec.Streams() {
			p.expectNoLoss(reports, stream, phase)
		}
	}
}

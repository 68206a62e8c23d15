package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// take moves the address like a cloud, which ignores ARP: it changes a route on the router. It first refuses as many
// requests as the file refuse contains, and then takes 3 s.
const take = `cd %s; n=$(cat refuse)
if [ "$n" -gt 0 ]; then echo $((n - 1)) >refuse; echo "429 Too Many Requests" >&2; exit 1; fi
sleep 3; ip -n "$(cat router)" route replace "$HALDIR_ADDRESSES" via "$(cat "$HALDIR_NODE")"`

// A planned handover waits for a slow cloud, and no request is lost.
func TestAHandoverWaitsForTheCloud(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	spec := DefaultSpec(ForwardNone)
	const move = `[vrrp.move]
user = "root"
timeout = "1m"
take = ["/bin/sh", "-c", '''%s''']
`
	script := fmt.Sprintf(take, dir)
	spec.Lab.Extra = fmt.Sprintf(move, script)
	c := newCluster(t, spec, Options{Haldir: haldirBinary(t)})
	write("router", c.Node(Router).ns.name)
	write("refuse", "0")
	for _, n := range c.Nodes(KindDirector) {
		write(n.Name, n.Address.String())
	}
	p := startPair(t, c)
	p.reportsOf("OK: d1 has the address, d2 can take over.")
	p.mark("failover")
	write("refuse", "2")
	result, err := p.api(p.d1).Failover(bound(t, patience), api.FailoverRequest{})
	p.must(err)
	if !result.Done {
		t.Fatalf("handover: %+v", result)
	}
	p.served("d2")
	p.holds(p.d2)

	p.mark("stop")
	write("refuse", "2")
	p.must(p.d2.StopDirector(bound(t, patience)))
	p.served("d1")
	p.await("d1 to have the address", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err == nil && !status.Routers[0].Moved.Here {
			err = fmt.Errorf("%+v", status.Routers[0].Moved)
		}
		return err
	})
	reports := p.reports()
	for _, phase := range []string{"failover", "stop"} {
		for _, stream := range p.Spec.streams() {
			p.clean(p.report(reports, stream, phase))
		}
	}
}

package stories

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
)

// newExamplePair builds a lab for a packaged example, whose real servers answer at port 8080. Only the names of the
// nodes and the interval differ from the file, because the guest is slow.
func newExamplePair(t *testing.T, name string) *pair {
	c := newCluster(t, lab.DefaultSpec(lab.ForwardSNAT), lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")}
	text, err := os.ReadFile("../../etc/examples/" + name + ".toml")
	p.must(err)
	toLab := strings.NewReplacer(
		"lvs1 ", "d1 ",
		"lvs2 ", "d2 ",
		`"100ms"`, `"500ms"`,
	)
	adapted := toLab.Replace(string(text))
	p.must(os.WriteFile(c.ConfigPath, []byte(adapted), 0o644))
	for _, n := range c.Nodes(lab.KindReal) {
		startAnswering(t, n, 8080)
	}
	return p
}

// awaitExampleServed waits until a director is the only master, and a node gets an answer from the example's service.
func (p *pair) awaitExampleServed(master, client *lab.Node) {
	p.t.Helper()
	p.awaitState(master, "master")
	p.awaitHolders(master)
	var anySource netip.AddrPort
	service := netip.AddrPortFrom(p.Spec.VIP(), 80)
	p.await(client.Name+" to get an answer through "+master.Name, func(context.Context) error {
		_, err := p.request(client, anySource, service)
		return err
	})
}

func TestExampleOfSourceNAT(t *testing.T) {
	p := newExamplePair(t, "snat-pair")
	p.must(errors.Join(p.d1.StartDirector(), p.d2.StartDirector()))
	p.awaitExampleServed(p.d1, p.Node(lab.Router)) // which is in the network of the real servers
	p.stopDirector(p.d1)
	p.awaitExampleServed(p.d2, p.Node(lab.Client))
}

func TestExampleOfNATSurvivesTheLossOfTheInnerLink(t *testing.T) {
	p := newExamplePair(t, "nat-pair")
	hub := p.Node(lab.Switch)
	ip := func(n *lab.Node, args string) {
		argv := strings.Fields("ip " + args)
		p.mustRun(n, argv...)
	}
	ip(hub, "link add inner up type bridge")
	inner := netip.MustParsePrefix("10.1.0.0/24")
	hostNumbers := map[string]int{"d1": 2, "d2": 3, "rs1": 11, "rs2": 12}
	for name, number := range hostNumbers {
		n := p.Node(name)
		p.must(lab.Cable(n.NS, "eth1", hub.NS, name+"-inner", nil))
		p.must(lab.AddAddress(n.NS, "eth1", lab.HostPrefix(inner, number)))
		ip(hub, "link set "+name+"-inner master inner")
		if n.Kind == lab.KindReal {
			p.must(n.Cut())
			ip(n, "route replace default via 10.1.0.1")
		}
	}
	p.must(errors.Join(p.d1.StartDirector(), p.d2.StartDirector()))
	client := p.Node(lab.Client)
	p.awaitExampleServed(p.d1, client)
	ip(hub, "link set d1-inner down")
	p.awaitExampleServed(p.d2, client)
	ip(hub, "link set d1-inner up")
	p.awaitExampleServed(p.d1, client)
	ip(hub, "link set d1-inner nomaster") // the carrier stays
	p.awaitExampleServed(p.d2, client)
}

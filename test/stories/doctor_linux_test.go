package stories

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// examination is the JSON output of haldir doctor.
type examination struct {
	Findings []struct{ ID, Title, Evidence string }
	Unknown  []unknown
}

type unknown struct{ What, Reason string }

// examine runs haldir doctor on a node and returns the IDs of its findings, without findings about
// the machine that runs the lab.
func (p *pair) examine(n *lab.Node, args ...string) []string {
	p.t.Helper()
	command := []string{"doctor", "-c", p.ConfigPath, "--node", n.Name, "--run-dir", n.RunDir(), "--json"}
	args = append(command, args...)
	var e examination
	// Repeat it if something is unknown, because a probe can time out on a busy machine.
	end := time.Now().Add(patience)
	for {
		e = examination{}
		output, _ := n.Haldir(timeoutContext(p.t, patience), args...) // the exit status reflects the findings
		if err := json.Unmarshal([]byte(output), &e); err != nil {
			p.t.Errorf("doctor on %s: %v: %s", n.Name, err, output)
		}
		e.Unknown = slices.DeleteFunc(e.Unknown, func(u unknown) bool {
			return strings.HasPrefix(u.What, "whether there is a kernel module")
		})
		if len(e.Unknown) == 0 || time.Now().After(end) {
			break
		}
	}
	for _, u := range e.Unknown {
		p.t.Errorf("doctor on %s: unknown: %s: %s", n.Name, u.What, u.Reason)
	}
	var kinds []string
	for _, f := range e.Findings {
		aboutMachine := f.ID == "clock-unsynchronised" || f.ID == "scheduler-late"
		if !aboutMachine {
			p.t.Logf("doctor on %s: %s: %s: %s", n.Name, f.ID, f.Title, f.Evidence)
			kinds = append(kinds, f.ID)
		}
	}
	return kinds
}

// expectNoFindings expects the doctor to find nothing on any of the nodes.
func (p *pair) expectNoFindings(nodes ...string) {
	p.t.Helper()
	var wait sync.WaitGroup
	defer wait.Wait()
	for _, name := range nodes {
		wait.Go(func() { p.expectFindings(p.Node(name)) })
	}
}

func (p *pair) expectFindings(n *lab.Node, want ...string) {
	p.t.Helper()
	found := p.examine(n)
	if d := cmp.Diff(want, found); d != "" {
		p.t.Errorf("findings on %s (-want +got):\n%s", n.Name, d)
	}
}

func TestDoctorUsesTheReportsOfTheOtherDirector(t *testing.T) {
	testenv.HostOnly(t)
	spec := lab.DefaultSpec(lab.ForwardNone)
	const refresh = `refresh = "8s"`
	spec.Lab.Extra = "[vrrp.garp]\n" + refresh + "\n"
	p := newPair(t, spec)
	p.expectNoFindings("d1", "d2", lab.Client)

	// Restart d2 with a different configuration, and drop the ARP packets that it receives.
	p.stopDirector(p.d2)
	p.mustDo(p.d2, func() error { return dropARP(lab.Interface) })
	text, err := os.ReadFile(p.ConfigPath)
	p.must(err)
	changed := bytes.Replace(text, []byte(refresh), []byte(`refresh = "9s"`), 1)
	p.must(os.WriteFile(p.ConfigPath, changed, 0o600))
	p.must(p.d2.StartDirector())
	restarted := p.awaitState(p.d2, "backup").Since
	p.await("the doctor of d1 to find both", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err != nil {
			return err
		}
		const reported = 5 * time.Second // within this time d2 would report an announcement that it received
		at := status.Routers[0].Addresses[0].Announced
		announcedAgain := at.After(restarted)
		justNow := status.At.Sub(at) < reported
		if !announcedAgain || justNow {
			return errors.New("d1 has not announced the address again, or only just now")
		}
		want := []string{"config-differs", "announcements-unheard"}
		found := p.examine(p.d1, "--no-probe")
		if d := cmp.Diff(want, found); d != "" {
			return fmt.Errorf("findings (-want +got):\n%s", d)
		}
		return nil
	})
}

// dropARP drops the ARP packets that an interface receives, before packet sockets see them.
func dropARP(name string) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyNetdev, Name: muteTable})
	chain := conn.AddChain(&nftables.Chain{
		Table:    table,
		Name:     "ingress",
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookIngress,
		Priority: nftables.ChainPriorityFilter,
		Device:   name,
	})
	etherTypeARP := binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)
	conn.AddRule(&nftables.Rule{
		Table: table,
		Chain: chain,
		Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: unix.NFT_REG_1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: etherTypeARP},
			&expr.Verdict{Kind: expr.VerdictDrop},
		},
	})
	return conn.Flush()
}

// checkDoctor checks that the doctor finds nothing on any machine, and then that it finds a fault that
// only a cluster can have.
func (p *pair) checkDoctor() {
	p.t.Helper()
	p.expectNoFindings("d1", "d2", "rs1", "rs2", lab.Client)
	switch p.Spec.Lab.Forward {
	case lab.ForwardDR:
		// Use another service: the director would soon repair its own, and the kernel parameters of IPVS.
		p.addService(p.d1, netip.MustParseAddrPort("192.0.2.99:80"), netip.MustParseAddrPort("192.0.2.11:8080"))
		p.expectFindings(p.d1, "port-mismatch")
	case lab.ForwardTUN:
		rs1 := p.Node("rs1")
		p.must(rs1.NS.Sysctl(lab.SysctlSetting{Path: "net/ipv4/conf/tunl0/rp_filter", Value: "1"}))
		p.expectFindings(rs1, "rp-filter-tunnel")
	case lab.ForwardNAT:
		p.checkClientInSegment()
	case lab.ForwardSNAT:
		p.checkNearbyClients()
	}
}

// addService adds a DR service with one real server to the IPVS table, like another program.
func (p *pair) addService(n *lab.Node, at, to netip.AddrPort) {
	p.t.Helper()
	service := ipvsctl.Service{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: at.Addr(), Port: at.Port()},
		Scheduler: ipvsctl.DefaultScheduler,
	}
	dest := ipvsctl.Dest{Key: ipvsctl.DestKey{Address: to.Addr(), Port: to.Port()}, Weight: 1}
	p.mustDo(n, func() error {
		handle, err := ipvsnl.Open()
		if err != nil {
			return err
		}
		defer func() { _ = handle.Close() }()
		errs := handle.Apply(p.t.Context(), []ipvsctl.Op{
			{Kind: ipvsctl.AddService, Service: service},
			{Kind: ipvsctl.AddDest, Service: service, Dest: dest},
		})
		return errors.Join(errs...)
	})
}

package doctor

import (
	"encoding/binary"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// markFaults are faults of the rules that mark packets.
var markFaults = []fault{
	{
		name: "a firewall-mark service",
		host: markingDirector,
		mode: "dr",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "a firewall-mark service, and no rule",
		host:     markingDirector,
		mode:     "dr",
		make:     (*ward).removeMarks,
		want:     []string{"mark-missing"},
		title:    "packets for 192.0.2.100:443 (service web) do not have mark 7",
		evidence: "no rule at the hook prerouting marks them",
	},
	{
		name:     "a firewall-mark service, and a later rule",
		host:     markingDirector,
		mode:     "dr",
		make:     func(w *ward) { w.overwriteMark(8) },
		want:     []string{"mark-missing"},
		title:    "packets for 192.0.2.100:443 (service web) do not have mark 7",
		evidence: "of table ip late sets mark 8",
	},
	{
		name: "a firewall-mark service of IPv6, and no rule",
		host: markingDirector,
		mode: "dr",
		make: func(w *ward) {
			w.table = w.table[1:] // without the IPv4 service
			w.removeMarks()
		},
		want:     []string{"mark-missing"},
		title:    "packets for [2001:db8::100]:80 (service web) do not have mark 7",
		evidence: "no rule at the hook prerouting marks them",
	},
	{
		name: "a firewall-mark service that the kernel lacks",
		host: markingDirector,
		mode: "dr",
		make: func(w *ward) {
			w.table = nil
			w.removeMarks()
		},
		want: nil,
	},
}

func TestMarksThatAreMissingAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, markFaults)
}

const markText = `
[[vrrp]]
name      = "edge"
interface = "eth0"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24", "2001:db8::100/64"]

[[service]]
name    = "web"
listen  = ["192.0.2.100:80", "192.0.2.100:443", "[2001:db8::100]:80"]
fwmark  = 7
forward = "dr"
[[service.real]]
address = "192.0.2.11"
[[service.real]]
address = "2001:db8::11"
`

// markingDirector returns a director with a service that is defined by a firewall mark.
func markingDirector(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.cfg = loadConfig(t, "d1", markText)
	w.setRole("master")
	w.holdVIPs(w.cfg.VRRP[0].Addresses...)
	for _, v := range w.cfg.VRRP[0].Addresses {
		key := ipvsctl.ServiceKey{FWMark: 7, Family: ipvsctl.FamilyOf(v.Addr())}
		w.table = append(w.table, ipvsctl.LiveService{Key: key})
	}
	var rules []fwmark.Rule
	for _, r := range w.cfg.Services[0].Marked {
		rules = append(rules, fwmark.Rule{
			Mark:      7,
			Protocol:  rawip.TCP,
			FromPort:  r.FromPort,
			ToPort:    r.ToPort,
			Addresses: []fwmark.Span{{From: r.From, To: r.To}},
		})
	}
	w.setMarks(rules)
	return w
}

func (w *ward) setMarks(rules []fwmark.Rule) {
	w.t.Helper()
	w.do(func() error {
		_, err := fwmark.Set(w.t.Context(), rules)
		return err
	})
}

func (w *ward) removeMarks() { w.setMarks(nil) }

// overwriteMark adds a rule of another program that changes the mark of all packets.
func (w *ward) overwriteMark(value uint32) {
	w.t.Helper()
	w.do(func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "late"})
		chain := conn.AddChain(&nftables.Chain{
			Table:    table,
			Name:     "c",
			Type:     nftables.ChainTypeFilter,
			Hooknum:  nftables.ChainHookPrerouting,
			Priority: nftables.ChainPriorityFilter,
		})
		conn.AddRule(&nftables.Rule{
			Table: table,
			Chain: chain,
			Exprs: []expr.Any{
				&expr.Immediate{Register: unix.NFT_REG_1, Data: binary.NativeEndian.AppendUint32(nil, value)},
				&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: unix.NFT_REG_1},
			},
		})
		return conn.Flush()
	})
}

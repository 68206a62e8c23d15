package netif

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func redirect(protocol, at string, to uint16) Redirect {
	a := netip.MustParseAddrPort(at)
	return Redirect{protocol, a.Addr(), a.Port(), to}
}

func readTable(t *testing.T) Redirects {
	t.Helper()
	got, err := realServer.ReadRedirects(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestKernelRedirects(t *testing.T) {
	testenv.Root(t)
	t.Cleanup(func() { _ = realServer.SetRedirects(context.Background(), nil) })
	if got := readTable(t); got.Present {
		t.Fatalf("before: %+v", got)
	}
	sets := [][]Redirect{
		{
			redirect("tcp", "192.0.2.100:80", 8080),
			redirect("udp", "[2001:db8::100]:53", 5353),
			redirect("sctp", "192.0.2.101:2905", 2905),
		},
		{redirect("tcp", "192.0.2.100:80", 8081)},
		nil,
		nil,
	}
	for _, want := range sets {
		for range 2 {
			if err := realServer.SetRedirects(t.Context(), want); err != nil {
				t.Fatalf("%v: %v", want, err)
			}
			got := readTable(t)
			equate := cmp.Options{cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty()}
			wantTable := Redirects{Present: len(want) > 0, Rules: sortedSet(want)}
			if d := cmp.Diff(wantTable, got, equate); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		}
	}
}

// An unknown type of chain causes the same error as nat in family inet before Linux 5.2.
func TestRedirectsWithoutNATInFamilyInet(t *testing.T) {
	testenv.Root(t)
	tables := allRedirects()
	tables.inet.chain.Type = "haldir"
	t.Cleanup(func() { _ = tables.set(context.Background(), nil) })
	both := []Redirect{redirect("tcp", "192.0.2.100:80", 8080), redirect("tcp", "[2001:db8::100]:80", 8080)}
	for _, want := range [][]Redirect{both, both[1:], nil} {
		if err := tables.set(t.Context(), want); err != nil {
			t.Fatalf("%v: %v", want, err)
		}
		if got := readTable(t); !got.Are(want) {
			t.Errorf("got %+v, want %v", got, want)
		}
	}
}

func TestManyRedirectsAreOneTransaction(t *testing.T) {
	testenv.Root(t)
	t.Cleanup(func() { _ = realServer.SetRedirects(context.Background(), nil) })
	vip := netip.MustParseAddr("192.0.2.100")
	var many []Redirect
	for port := uint16(1); port <= 500; port++ {
		many = append(many, Redirect{Protocol: "tcp", Address: vip, Port: port, To: port + 10000})
	}
	if err := realServer.SetRedirects(t.Context(), many); err != nil {
		t.Fatal(err)
	}
	if got := readTable(t); !got.Are(many) {
		t.Errorf("%d redirects are in force, and %d other things, want only %d redirects",
			len(got.Rules), got.Strange, len(many))
	}
	// An invalid redirect prevents all changes.
	invalid := Redirect{Protocol: "icmp"}
	err := realServer.SetRedirects(t.Context(), []Redirect{many[0], invalid})
	if err == nil {
		t.Error("an impossible redirect is accepted")
	}
	if got := readTable(t); !got.Are(many) {
		t.Errorf("after a refusal %d redirects are in force", len(got.Rules))
	}
}

func TestUnknownRulesAreCountedAndOtherTablesKept(t *testing.T) {
	testenv.Root(t)
	want := []Redirect{redirect("tcp", "192.0.2.100:80", 8080)}
	if err := realServer.SetRedirects(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	conn, err := nftables.New()
	if err != nil {
		t.Fatal(err)
	}
	theirs := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "theirs"})
	ours := &nftables.Table{Family: nftables.TableFamilyINet, Name: RedirectTable}
	chain := &nftables.Chain{Name: redirectChain, Table: ours}
	exprs, err := redirectExprs(want[0])
	if err != nil {
		t.Fatal(err)
	}
	dropping := slices.Clone(exprs)
	dropping[len(dropping)-1] = &expr.Verdict{Kind: expr.VerdictDrop} // in place of the redirect
	conn.AddRule(&nftables.Rule{Table: ours, Chain: chain, Exprs: dropping})
	conn.AddChain(&nftables.Chain{Name: "idle", Table: ours})
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.DelTable(theirs)
		errTheirs := conn.Flush()
		errOurs := realServer.SetRedirects(context.Background(), nil)
		if err := errors.Join(errTheirs, errOurs); err != nil {
			t.Error(err)
		}
	})
	if got := readTable(t); got.Strange != 2 || len(got.Rules) != 1 {
		t.Errorf("%+v, want one redirect and two strange things", got)
	}
	if err := realServer.SetRedirects(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	if got := readTable(t); !got.Are(want) {
		t.Errorf("after setting it again: %+v", got)
	}
	if _, err := conn.ListTableOfFamily("theirs", nftables.TableFamilyINet); err != nil {
		t.Errorf("the table of another program: %v", err)
	}
}

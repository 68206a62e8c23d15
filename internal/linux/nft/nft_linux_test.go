package nft

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var must = testenv.Must

// replace replaces a table with one that has a chain with this number of rules.
func replace(conn *nftables.Conn, table *nftables.Table, rules int) error {
	Remove(conn, table)
	conn.AddTable(table)
	chain := conn.AddChain(&nftables.Chain{Name: "rules", Table: table})
	for range rules {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{&expr.Counter{}}})
	}
	return conn.Flush()
}

// Another program changes its rules during two of three readings. Rules that it keeps must neither be missing
// nor be duplicates.
func TestReadIsConsistent(t *testing.T) {
	testenv.Root(t)
	ns := testenv.NewNetns(t)
	const rules = 1500
	stableTable := &nftables.Table{Family: nftables.TableFamilyINet, Name: "stays"}
	busyTable := &nftables.Table{Family: nftables.TableFamilyINet, Name: "busy"}
	busy, err := New(nftables.WithNetNSFd(ns.Fd()))
	must(t, err)
	change := make(chan struct{})
	changed := make(chan error)
	defer close(change)
	go func() {
		for range change {
			changed <- replace(busy, busyTable, 3)
		}
	}()
	readings := 0
	readStable := func(conn *nftables.Conn) (handles map[uint64]int, err error) {
		readings++
		disturb := readings%3 != 0
		if disturb {
			change <- struct{}{}
			defer func() { // the change must end before this reading does
				changeErr := <-changed
				err = errors.Join(err, changeErr)
			}()
		}
		list, err := conn.GetRules(stableTable, &nftables.Chain{Name: "rules", Table: stableTable})
		if err != nil {
			return nil, err
		}
		handles = map[uint64]int{}
		for _, r := range list {
			handles[r.Handle]++
		}
		if duplicates := len(list) - len(handles); duplicates != 0 {
			return nil, fmt.Errorf("%d rules of %d are there twice", duplicates, len(list))
		}
		return handles, nil
	}
	ns.Do(t, func() {
		conn, err := New()
		must(t, err)
		must(t, replace(conn, stableTable, rules))
		for range 30 {
			handles, err := Read(t.Context(), readStable)
			if err != nil || len(handles) != rules {
				t.Errorf("%d rules, %v, want %d", len(handles), err, rules)
				return
			}
		}
	})
	if readings != 90 {
		t.Errorf("%d readings, want 90, because two of three are interrupted", readings)
	}
}

func TestWatchReportsEachTransaction(t *testing.T) {
	testenv.Root(t)
	ns := testenv.NewNetns(t)
	ctx, cancel := context.WithCancel(t.Context())
	reported := make(chan struct{}, 16)
	ended := make(chan error, 1)
	report := func() { reported <- struct{}{} }
	go ns.Do(t, func() { ended <- Watch(ctx, report) })
	wait := func(what string) {
		t.Helper()
		select {
		case <-reported:
		case <-time.After(time.Minute):
			t.Fatalf("no change was reported for %s", what)
		}
	}
	wait("the beginning")
	conn, err := New(nftables.WithNetNSFd(ns.Fd()))
	must(t, err)
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "theirs"}
	must(t, replace(conn, table, 2000))
	wait("new rules")
	conn.FlushRuleset()
	must(t, conn.Flush())
	wait("flushing everything")
	cancel()
	must(t, <-ended)
	select {
	case <-reported:
		t.Error("a transaction was reported more than once")
	default:
	}
}

package nft

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Table is the whole content of one of our tables. A table without chains does not exist in the kernel.
type Table struct {
	Family nftables.TableFamily
	Name   string
	Sets   []Set
	Chains []Chain
}

// Chain is a base chain that accepts the packets which its rules do not decide. Without a Type, it's a regular chain,
// which only gets the packets that other chains send to it.
type Chain struct {
	Name     string
	Type     nftables.ChainType
	Hook     nftables.ChainHook
	Priority nftables.ChainPriority
	// Device is the interface of a chain in the family netdev. It is not compared, so the name has to depend on it.
	Device string
	Rules  []Rule
}

// Rule is the expressions of a rule. They refer to sets by name.
type Rule = []expr.Any

// Set is a named set.
type Set struct {
	Name string
	Key  nftables.SetDatatype
	// Intervals has the sorted elements of a constant set: the start and the end of each interval.
	Intervals []nftables.SetElement
	// Capacity is positive for a set that rules fill. Its elements are state, which Sync leaves alone.
	Capacity uint32
	// Timeout is how long such an element lasts after a rule has added or updated it. Zero means forever.
	Timeout time.Duration
}

// Sync makes the tables in the kernel equal to the given ones, in one transaction. It reports whether that changed
// anything. Chains that are already right keep their counters.
func Sync(ctx context.Context, tables ...Table) (changed bool, err error) {
	return change(ctx, tables, (*transaction).sync)
}

// Extend is a first stage before Sync, for a table that may only grow: it keeps further sets, chains and trailing rules.
func Extend(ctx context.Context, table Table) (changed bool, err error) {
	return change(ctx, []Table{table}, (*transaction).extend)
}

// AddSets adds the missing sets of a table, and reports whether there were any. It does nothing if the kernel doesn't
// have the table.
func AddSets(ctx context.Context, table Table) (added bool, err error) {
	return change(ctx, []Table{table}, func(tx *transaction, want Table, live Live) {
		for _, set := range want.Sets {
			if live.Exists {
				tx.extendSet(want.id(), set, live)
			}
		}
	})
}

// change reads tables, lets a function plan the changes of each, and commits them together.
func change(ctx context.Context, tables []Table, plan func(*transaction, Table, Live)) (changed bool, err error) {
	tx, err := begin()
	if Unsupported(err) && !slices.ContainsFunc(tables, Table.exists) {
		return false, nil // nothing to remove
	}
	if err != nil {
		return false, err
	}
	defer tx.close()
	for _, table := range tables {
		live, err := tx.live(ctx, table)
		if err != nil {
			return false, err
		}
		plan(tx, table, live)
	}
	if !tx.changes {
		return false, nil
	}
	if err := tx.commit(); err != nil {
		return false, err
	}
	return true, nil
}

// Try returns an error if the kernel refuses the tables. It adds and removes copies of them in one transaction, so they
// never take effect. The kernel may load modules.
func Try(tables ...Table) error {
	tx, err := begin()
	if err != nil {
		return err
	}
	defer tx.close()
	for _, table := range tables {
		if table.exists() {
			table.Name += "-trial"
			tx.extend(table, Live{})
			tx.conn.DelTable(table.id())
		}
	}
	return tx.commit()
}

// AddElements adds keys to a set that rules fill.
func AddElements(table Table, set string, keys [][]byte) error {
	const perMessage = 500 // the length of a netlink attribute is limited
	tx, err := begin()
	if err != nil {
		return err
	}
	defer tx.close()
	for batch := range slices.Chunk(keys, perMessage) {
		elements := make([]nftables.SetElement, len(batch))
		for i, key := range batch {
			elements[i].Key = key
		}
		tx.err = tx.conn.SetAddElements(&nftables.Set{Table: table.id(), Name: set}, elements)
		if err := tx.commit(); err != nil {
			return err
		}
	}
	return nil
}

// Elements returns the keys in a set that rules fill. A missing set has none.
func Elements(table Table, set string) ([][]byte, error) {
	s, err := dial()
	if err != nil {
		return nil, err
	}
	defer s.close()
	return s.keys(table, set)
}

// LacksFeature reports whether an error of Sync or Try means that the kernel lacks something that a table needs. The
// kernel reports a missing expression or type of chain as ENOENT.
func LacksFeature(err error) bool { return Unsupported(err) || errors.Is(err, unix.ENOENT) }

func (t Table) exists() bool { return len(t.Chains) > 0 }

func (t Table) id() *nftables.Table { return &nftables.Table{Family: t.Family, Name: t.Name} }

// SameHook reports whether two chains get the same packets at the same moment.
func (c Chain) SameHook(other Chain) bool {
	return c.Type == other.Type && c.Hook == other.Hook && c.Priority == other.Priority
}

// beginsWith reports whether the first rules from the kernel are the wanted ones.
func beginsWith(live, want []Rule) bool {
	return len(live) >= len(want) && slices.EqualFunc(want, live[:len(want)], Same)
}

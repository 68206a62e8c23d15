package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// Offsets in the headers of IPv4, IPv6 and TCP. UDP and SCTP have their ports in the same places as TCP.
const (
	source4At      = 12
	destination4At = 16
	source6At      = 8
	destination6At = 24

	sourcePortAt      = 0
	destinationPortAt = 2
	tcpFlagsAt        = 13
)

// ruleTable describes one of our nftables tables, and how to encode and decode its rules. The table has one chain.
type ruleTable[T Rule[T]] struct {
	family   nftables.TableFamily
	name     string
	chain    string
	kind     nftables.ChainType
	hook     *nftables.ChainHook
	priority *nftables.ChainPriority
	// exprs encodes a rule.
	exprs func(T) ([]expr.Any, error)
	// parse reads the values from the positions at which the function exprs puts them. It accepts any rule; decode
	// checks the result.
	parse func([]expr.Any) T
	// The fields feature and modules appear in the error message if the kernel does not support the rules.
	feature, modules string
}

func (t ruleTable[T]) read(ctx context.Context) (Rules[T], error) {
	r, err := t.load(ctx)
	return r, describe(err, "reading the nftables table %s", t.name)
}

func (t ruleTable[T]) load(ctx context.Context) (Rules[T], error) {
	// Without the module there are no rules, and a request would load it.
	state, err := Module("nf_tables")
	notLoaded := state == ModuleAvailable || state == ModuleAbsent
	if err == nil && notLoaded {
		return Rules[T]{}, nil
	}
	return nft.Read(ctx, t.dump)
}

func (t ruleTable[T]) dump(conn *nftables.Conn) (Rules[T], error) {
	tables, err := conn.ListTablesOfFamily(t.family)
	if nft.Unsupported(err) || errors.Is(err, unix.EINVAL) {
		return Rules[T]{}, nil // no nf_tables
	}
	if err != nil {
		return Rules[T]{}, err
	}
	i := slices.IndexFunc(tables, func(other *nftables.Table) bool {
		return other.Name == t.name
	})
	if i < 0 {
		return Rules[T]{}, nil
	}

	found := Rules[T]{Present: true}
	chains, err := conn.ListChainsOfTableFamily(t.family)
	if err != nil {
		return Rules[T]{}, err
	}
	for _, chain := range chains {
		if chain.Table.Name != t.name {
			continue
		}
		rules, err := conn.GetRules(tables[i], chain)
		if err != nil {
			return Rules[T]{}, err
		}
		if !t.active(chain) {
			found.Strange += 1 + len(rules) // the chain itself counts too
			continue
		}
		for _, rule := range rules {
			if r, ok := t.decode(rule.Exprs); ok {
				found.Rules = append(found.Rules, r)
			} else {
				found.Strange++
			}
		}
	}
	found.Rules = sortedSet(found.Rules)
	return found, nil
}

// active reports whether a chain has the same name, type, hook and priority as our chain.
func (t ruleTable[T]) active(c *nftables.Chain) bool {
	if c.Name != t.chain || c.Type != t.kind {
		return false
	}
	sameHook := c.Hooknum != nil && *c.Hooknum == *t.hook
	samePriority := c.Priority != nil && *c.Priority == *t.priority
	return sameHook && samePriority
}

// decode decodes a rule. It returns false unless encoding the result gives the same expressions again.
func (t ruleTable[T]) decode(exprs []expr.Any) (T, bool) {
	r := t.parse(exprs)
	want, err := t.exprs(r)
	if err != nil {
		return r, false
	}
	return r, nft.Same(want, exprs)
}

func (t ruleTable[T]) set(ctx context.Context, want []T) error {
	err := t.replace(ctx, want)
	return describe(err, "setting the nftables table %s", t.name)
}

func (t ruleTable[T]) replace(ctx context.Context, want []T) error {
	current, err := t.load(ctx)
	if err != nil {
		return err
	}
	if current.Are(want) {
		return nil
	}

	conn, err := nft.New()
	if err != nil {
		return err
	}
	table := &nftables.Table{Family: t.family, Name: t.name}
	nft.Remove(conn, table)
	if len(want) > 0 {
		conn.AddTable(table)
		chain := conn.AddChain(&nftables.Chain{
			Name:     t.chain,
			Table:    table,
			Type:     t.kind,
			Hooknum:  t.hook,
			Priority: t.priority,
		})
		for _, r := range sortedSet(want) {
			exprs, err := t.exprs(r)
			if err != nil {
				return err
			}
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		}
	}
	if err := t.commit(conn); err != nil {
		return err
	}

	current, err = t.load(ctx)
	if err != nil {
		return err
	}
	if !current.Are(want) {
		return errors.New("another program changes it too (remedy: stop that program)")
	}
	return nil
}

func (t ruleTable[T]) commit(conn *nftables.Conn) error {
	err := conn.Flush()
	if nft.Unsupported(err) || errors.Is(err, unix.ENOENT) {
		return &UnsupportedError{
			Feature: t.feature,
			Remedy:  "load the kernel modules " + t.modules + ", or use a kernel that has them",
			Err:     err,
		}
	}
	return err
}

func be16(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

// dataAt returns the data that expression i compares or loads, or nil if there is no such expression.
func dataAt(exprs []expr.Any, i int) []byte {
	if i >= 0 && i < len(exprs) {
		switch e := exprs[i].(type) {
		case *expr.Cmp:
			return e.Data
		case *expr.Immediate:
			return e.Data
		}
	}
	return nil
}

// addressAt returns dataAt as an address, or the zero value.
func addressAt(exprs []expr.Any, i int) netip.Addr {
	address, _ := netip.AddrFromSlice(dataAt(exprs, i))
	return address
}

// numberAt returns dataAt as a number of 16 bits, or zero.
func numberAt(exprs []expr.Any, i int) uint16 {
	if data := dataAt(exprs, i); len(data) == 2 {
		return binary.BigEndian.Uint16(data)
	}
	return 0
}

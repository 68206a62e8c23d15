package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Rule is a packet rule that haldir can set.
type Rule[T any] interface {
	comparable
	Compare(T) int
	String() string
}

// Rules is the content of one of our nftables tables. Each table holds rules of one type.
type Rules[T Rule[T]] struct {
	// Present means that the table exists.
	Present bool
	// Rules are the active rules, sorted.
	Rules []T
	// Strange counts the unknown rules, the inactive chains, and the rules in those chains.
	Strange int
}

// Are reports whether the table has exactly the wanted rules.
func (r Rules[T]) Are(want []T) bool {
	if len(want) == 0 {
		return !r.Present
	}
	return r.Strange == 0 && slices.Equal(r.Rules, sortedSet(want))
}

// sortedSet returns a sorted copy of a list of rules or addresses, without duplicates.
func sortedSet[T Rule[T]](list []T) []T {
	sorted := slices.SortedFunc(slices.Values(list), T.Compare)
	return slices.Compact(sorted)
}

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
	family nftables.TableFamily
	name   string
	chain  nft.Chain // without rules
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
	if !NftablesLoaded() {
		return Rules[T]{}, nil
	}
	live, err := nft.ReadTable(ctx, nft.Table{Family: t.family, Name: t.name})
	if err != nil {
		return Rules[T]{}, err
	}
	found := Rules[T]{Present: live.Exists}
	for _, chain := range live.Chains {
		active := !live.Dormant && chain.Name == t.chain.Name && chain.SameHook(t.chain)
		if !active {
			found.Strange += 1 + len(chain.Rules) // the chain itself counts too
			continue
		}
		for _, rule := range chain.Rules {
			if r, ok := t.decode(rule); ok {
				found.Rules = append(found.Rules, r)
			} else {
				found.Strange++
			}
		}
	}
	found.Rules = sortedSet(found.Rules)
	return found, nil
}

// NftablesLoaded reports whether the kernel may have rules. If it has none, any request would load the module.
func NftablesLoaded() bool { return nftablesModule.mayBeLoaded(os.DirFS("/")) }

var nftablesModule = polledModule{name: "nf_tables"}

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
	if len(want) == 0 && !NftablesLoaded() {
		return nil
	}
	table := nft.Table{Family: t.family, Name: t.name}
	chain := t.chain
	for _, r := range sortedSet(want) {
		rule, err := t.exprs(r)
		if err != nil {
			return err
		}
		chain.Rules = append(chain.Rules, rule)
	}
	if len(want) > 0 {
		table.Chains = []nft.Chain{chain}
	}
	if _, err := nft.Sync(ctx, table); err != nil {
		return t.explain(err)
	}

	current, err := t.load(ctx)
	if err != nil {
		return err
	}
	if !current.Are(want) {
		return errors.New("another program changes it too" + phrase.Remedy("stop that program"))
	}
	return nil
}

// explain returns an *UnsupportedError if the kernel lacks a feature.
func (t ruleTable[T]) explain(err error) error {
	if nft.LacksFeature(err) {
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

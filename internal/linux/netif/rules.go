package netif

import "slices"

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

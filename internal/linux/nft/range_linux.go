package nft

import (
	"slices"

	"github.com/google/nftables/expr"
)

// CompareRange compares register 1 with an inclusive range.
func CompareRange(op expr.CmpOp, from, to []byte) expr.Any {
	if slices.Equal(from, to) {
		return &expr.Cmp{Op: op, Register: 1, Data: from}
	}
	return &expr.Range{Op: op, Register: 1, FromData: from, ToData: to}
}

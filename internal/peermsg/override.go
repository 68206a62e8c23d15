package peermsg

import (
	"fmt"
	"strings"
)

// JoinOverride returns Override.What for an override with a value, as in "weight 5".
func JoinOverride(kind string, value uint32) string { return fmt.Sprintf("%s %d", kind, value) }

// SplitOverride returns the parts of Override.What. Most kinds have no value.
func SplitOverride(what string) (kind, value string) {
	kind, value, _ = strings.Cut(what, " ")
	return kind, value
}

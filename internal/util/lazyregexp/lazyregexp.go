// Package lazyregexp compiles regular expressions on first use. Every process of haldir contains all
// packages, but uses few of them.
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that compiles the regular expression on its first call.
func New(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}

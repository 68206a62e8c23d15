//go:build !unix

package owner

import (
	"io/fs"
	"math"
)

// Of returns numbers that no user and no group has.
func Of(fs.FileInfo) (user, group uint32) { return math.MaxUint32, math.MaxUint32 }

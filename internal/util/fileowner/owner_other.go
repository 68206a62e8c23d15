//go:build !unix

package fileowner

import (
	"io/fs"
	"math"
)

// Of returns IDs that belong to no user and no group.
func Of(fs.FileInfo) (user, group uint32) { return math.MaxUint32, math.MaxUint32 }

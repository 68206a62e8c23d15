// Package fileowner finds out who owns a file.
package fileowner

import (
	"io/fs"
	"syscall"
)

// Of returns the numbers of the user and the group that a file belongs to.
func Of(info fs.FileInfo) (user, group uint32) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Uid, s.Gid
}

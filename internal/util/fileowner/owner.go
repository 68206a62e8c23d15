//go:build unix

// Package fileowner finds out who owns a file. It lets the public packages build on systems without owners too.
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

package ipvsnl

import "golang.org/x/sys/unix"

var (
	write     = unix.Write
	errnoName = unix.ErrnoName
)

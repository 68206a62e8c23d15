// Package cpio writes uncompressed archives in the "newc" format (magic 070701), the only format of
// an initramfs.
package cpio

import (
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strings"
)

// Trailer is the name of the empty file that ends an archive.
const Trailer = "TRAILER!!!"

// typeBits maps each file type to its mode bits, as in inode(7).
var typeBits = map[fs.FileMode]uint32{
	0:              0o100000, // a regular file
	fs.ModeDir:     0o040000,
	fs.ModeSymlink: 0o120000,
}

// Write writes a regular file, a directory or a symbolic link, and returns the number of bytes written. For a link, the
// argument contents is the target. The parent directory must have been written before. All files belong to root. All
// times are zero, so that archives are reproducible. Inode numbers are zero too; they matter only for hard links.
func Write(w io.Writer, name string, mode fs.FileMode, contents []byte) (int, error) {
	if int64(len(contents)) > math.MaxUint32 {
		return 0, fmt.Errorf("size of %d bytes, at most %d", len(contents), uint32(math.MaxUint32))
	}
	name = strings.TrimPrefix(name, "/")
	modeBits := typeBits[mode.Type()] | uint32(mode.Perm())
	fields := []uint32{
		0, // inode
		modeBits,
		0, 0, // user and group
		1, // number of links
		0, // time of modification
		uint32(len(contents)),
		0, 0, // major and minor number of the file system's device
		0, 0, // major and minor number of a device file
		uint32(len(name) + 1), // including the NUL
		0,                     // checksum
	}

	header := []byte("070701")
	for _, field := range fields {
		header = fmt.Appendf(header, "%08x", field)
	}
	header = append(header, name+"\x00"...)
	record := slices.Concat(header, padding(header), contents, padding(contents))
	return w.Write(record)
}

// padding returns the zeros that extend b to a multiple of four bytes.
func padding(b []byte) []byte {
	remainder := len(b) % 4
	if remainder == 0 {
		return nil
	}
	return make([]byte, 4-remainder)
}

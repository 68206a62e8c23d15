// Package cpio writes uncompressed archives in the "newc" format (magic 070701), the only format of
// an initramfs.
package cpio

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"
)

// The type bits of a mode, as in inode(7).
const (
	typeDir     = 0o040000
	typeRegular = 0o100000
	typeSymlink = 0o120000
)

// Writer writes an archive. All files belong to root. All times are zero, so that archives are
// reproducible.
type Writer struct {
	w    io.Writer
	ino  uint32 // of the next entry
	size int64
}

// NewWriter returns a Writer on w.
func NewWriter(w io.Writer) *Writer { return &Writer{w: w, ino: 1} }

// Size returns the number of bytes written so far.
func (a *Writer) Size() int64 { return a.size }

// Dir adds a directory. Its parent must have been added before.
func (a *Writer) Dir(name string, perm fs.FileMode) error {
	return a.add(name, typeDir|uint32(perm.Perm()), 2, 0, nil)
}

// Symlink adds a symbolic link.
func (a *Writer) Symlink(name, target string) error {
	return a.add(name, typeSymlink|0o777, 1, int64(len(target)), strings.NewReader(target))
}

// File adds a regular file with size bytes from r. It returns an error if r has fewer bytes, or if
// size is 4 GiB or more, which the format does not support.
func (a *Writer) File(name string, perm fs.FileMode, size int64, r io.Reader) error {
	return a.add(name, typeRegular|uint32(perm.Perm()), 1, size, r)
}

// Close writes the end of the archive; it does not close the underlying writer.
func (a *Writer) Close() error {
	a.ino = 0
	return a.add("TRAILER!!!", 0, 1, 0, nil)
}

// add writes the 110 bytes of hexadecimal fields, the name and the contents.
func (a *Writer) add(name string, mode, nlink uint32, size int64, contents io.Reader) error {
	if size < 0 || size > math.MaxUint32 {
		return fmt.Errorf("adding %s to an archive: size of %d bytes, at most %d", name, size, uint32(math.MaxUint32))
	}
	name = strings.TrimPrefix(name, "/")
	header := fmt.Sprintf("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00",
		a.ino, mode, 0, 0, nlink, 0, size, 0, 0, 0, 0, len(name)+1, 0, name)
	a.ino++
	if err := cmp.Or(a.copy(strings.NewReader(header), int64(len(header))), a.copy(contents, size)); err != nil {
		return fmt.Errorf("adding %s to an archive: %w", name, err)
	}
	return nil
}

// copy writes n bytes from r, and pads them to a multiple of four.
func (a *Writer) copy(r io.Reader, n int64) error {
	if _, err := io.CopyN(a.w, r, n); err != nil {
		return err
	}
	padded, err := a.w.Write(make([]byte, (4-n%4)%4))
	a.size += n + int64(padded)
	return err
}

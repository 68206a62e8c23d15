package supervisor

import (
	"fmt"
	"hash/fnv"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// maxNumbers is how many sequence numbers fit into the file.
	maxNumbers = 8192
	// maxProbes is how many consecutive entries a lookup tries.
	maxProbes = 16
)

// Numbers holds the sequence numbers of signed adverts; see vrrp.Speaker.Remember. The speaker and the director map the
// same file into memory. The file should be on a tmpfs, so that no write waits for a disk.
type Numbers []entry

// entry is a slot of the hash table in the file.
type entry struct {
	name   atomic.Uint64 // the hash of the number's name; zero if the entry is free
	number atomic.Uint64
}

// OpenNumbers maps the file at path, and creates it if it is missing.
func OpenNumbers(path string) (Numbers, error) {
	failed := func(err error) (Numbers, error) {
		return nil, fmt.Errorf("opening the file with the sequence numbers of signed adverts: %w", err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return failed(err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return failed(err)
	}
	// Writing reserves the memory. If the tmpfs were full at a later write, the kernel would end this process. Two
	// processes might write at the same time, and then the file is longer than necessary.
	const size = maxNumbers * int(unsafe.Sizeof(entry{}))
	missing := size - int(info.Size())
	zeros := make([]byte, max(0, missing))
	if _, err := f.Write(zeros); err != nil {
		return failed(err)
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return failed(os.NewSyscallError("mmap", err))
	}
	start := unsafe.Pointer(unsafe.SliceData(memory))
	return unsafe.Slice((*entry)(start), maxNumbers), nil
}

// Place returns the sequence number that is stored under a name. A new number starts at zero.
func (n Numbers) Place(name string) *atomic.Uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	hash := h.Sum64()
	if hash == 0 { // zero marks a free entry
		hash = 1
	}
	return n.place(hash)
}

// place returns the sequence number that is stored under a hash. If the file has no room for it, place returns a number
// that is not backed by the file.
func (n Numbers) place(hash uint64) *atomic.Uint64 {
	attempts := uint64(min(maxProbes, len(n)))
	for i := range attempts {
		slot := (hash + i) % maxNumbers
		e := &n[slot]
		if e.name.Load() == hash {
			return &e.number
		}
		if claimed := e.name.CompareAndSwap(0, hash); claimed {
			return &e.number
		}
	}
	return new(atomic.Uint64)
}

// All returns the numbers by the hashes of their names, to be saved for the time after a reboot.
func (n Numbers) All() map[uint64]uint64 {
	all := make(map[uint64]uint64)
	for i := range n {
		if number := n[i].number.Load(); number != 0 {
			hash := n[i].name.Load()
			all[hash] = number
		}
	}
	return all
}

// Restore adds saved numbers. It keeps numbers that are already in the file, because they are newer.
func (n Numbers) Restore(saved map[uint64]uint64) {
	for hash, number := range saved {
		n.place(hash).CompareAndSwap(0, number)
	}
}

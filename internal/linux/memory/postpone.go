package memory

import "sync/atomic"

// headroom is the amount of garbage that Postpone allows, in bytes.
const headroom = 32 << 20

// Postpone lets the heap grow by 32 MiB more between two collections, until resume is called. The runtime would collect
// at each doubling of a small heap, although a process that starts keeps much of what it allocates.
func Postpone() (resume func()) {
	// The runtime counts this block as alive. Nobody writes to it, so the kernel provides no memory for it.
	var ballast atomic.Pointer[[headroom]byte]
	ballast.Store(new([headroom]byte))
	return func() { ballast.Store(nil) }
}

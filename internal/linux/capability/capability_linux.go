package capability

import (
	"os"

	"golang.org/x/sys/unix"
)

// Set is a set of capabilities.
type Set uint64

// Of returns the set with the given capabilities, such as unix.CAP_NET_RAW.
func Of(capabilities ...int) (s Set) {
	for _, c := range capabilities {
		s |= 1 << c
	}
	return s
}

// Has reports whether the set contains all of the given capabilities.
func (s Set) Has(capabilities ...int) bool { return s&Of(capabilities...) == Of(capabilities...) }

// Thread holds the sets of a thread, as capabilities(7) describes them.
type Thread struct {
	Effective, Permitted Set
	// Inheritable includes the ambient capabilities, which every program gets. The kernel keeps those within this set.
	Inheritable Set
}

// halfBits is how many capabilities the kernel passes in one unix.CapUserData.
const halfBits = 32

// Read returns the sets of this thread.
func Read() (t Thread, err error) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var halves [2]unix.CapUserData
	if err := unix.Capget(&header, &halves[0]); err != nil {
		return t, os.NewSyscallError("capget", err)
	}
	for i, half := range halves {
		t.Effective |= Set(half.Effective) << (i * halfBits)
		t.Permitted |= Set(half.Permitted) << (i * halfBits)
		t.Inheritable |= Set(half.Inheritable) << (i * halfBits)
	}
	return t, nil
}

// Write replaces the sets of this thread.
func Write(t Thread) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var halves [2]unix.CapUserData
	for i := range halves {
		halves[i] = unix.CapUserData{
			Effective:   uint32(t.Effective >> (i * halfBits)),
			Permitted:   uint32(t.Permitted >> (i * halfBits)),
			Inheritable: uint32(t.Inheritable >> (i * halfBits)),
		}
	}
	return os.NewSyscallError("capset", unix.Capset(&header, &halves[0]))
}

// Confine limits the programs that this thread starts, and all that they start, to the given capabilities.
func Confine(keep Set) error {
	t, err := Read()
	if err != nil {
		return err
	}
	t.Inheritable &= keep
	if t.Effective.Has(unix.CAP_SETPCAP) {
		limitBoundingSet(keep) // this thread keeps its capabilities, which it may need to open the program
	} else {
		t.Effective &= keep
		t.Permitted &= keep
	}
	if err := Write(t); err != nil {
		return err
	}
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}

// limitBoundingSet drops all other capabilities, up to the first number that the kernel does not know.
func limitBoundingSet(keep Set) {
	for c := 0; ; c++ {
		if keep.Has(c) {
			continue
		}
		if unix.Prctl(unix.PR_CAPBSET_DROP, uintptr(c), 0, 0, 0) != nil {
			return
		}
	}
}

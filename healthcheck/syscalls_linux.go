package healthcheck

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// These are the system calls of every connect check. They never block, so they bypass Go's scheduler, which
// would otherwise wake a thread for each burst of checks. Waking the thread costs more than the checks themselves.

// socketAddress is an address in the format of the kernel.
type socketAddress [unix.SizeofSockaddrInet6]byte

// nowhere is an address of family AF_UNSPEC. Connecting a socket to it ends its connection with a reset.
var nowhere socketAddress

// addressOf converts an address. The formats of both families begin with family and port.
func addressOf(to netip.AddrPort) (family int, out socketAddress) {
	address := to.Addr().Unmap()
	family, at := unix.AF_INET6, 8
	if address.Is4() {
		family, at = unix.AF_INET, 4
	}
	binary.NativeEndian.PutUint16(out[:], uint16(family))
	binary.BigEndian.PutUint16(out[2:], to.Port())
	copy(out[at:], address.AsSlice())
	return family, out
}

// connectNow starts to connect a non-blocking socket.
func connectNow(socket int, to *socketAddress) error {
	_, _, errno := unix.RawSyscall(unix.SYS_CONNECT, uintptr(socket), uintptr(unsafe.Pointer(to)), unsafe.Sizeof(*to))
	if errno == 0 || errno == unix.EINPROGRESS {
		return nil
	}
	return errno
}

// readyNow reads the present events of an epoll instance and returns their number.
func readyNow(epoll int, events []unix.EpollEvent) int {
	for {
		n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epoll),
			uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
		switch errno {
		case 0:
			return int(n)
		case unix.EINTR:
		default:
			return 0
		}
	}
}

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
	// The offsets in struct sockaddr_in and struct sockaddr_in6.
	const (
		portAt     = 2
		address4At = 4
		address6At = 8
	)
	address := to.Addr().Unmap()
	family = unix.AF_INET6
	addressAt := address6At
	if address.Is4() {
		family = unix.AF_INET
		addressAt = address4At
	}
	binary.NativeEndian.PutUint16(out[:], uint16(family))
	binary.BigEndian.PutUint16(out[portAt:], to.Port())
	copy(out[addressAt:], address.AsSlice())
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
		// The timeout is 0, and there is no signal mask.
		n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epoll),
			uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
		switch errno {
		case 0:
			return int(n)
		case unix.EINTR: // try again
		default:
			return 0
		}
	}
}

package nldump

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"os"

	"golang.org/x/sys/unix"
)

// The netlink library keeps a whole list in memory, and cannot make the kernel filter it. A router has a million
// routes.

// dumpBuffer has room for one part of a list. Only a link with very many names needs more than 32 KiB.
const dumpBuffer = 68 << 10

// Offsets in struct nlmsghdr, which begins with the length of the message.
const (
	kindAt  = 4
	flagsAt = 6
)

var errMalformed = errors.New("the kernel sent a malformed list")

// List requests a list of NETLINK_ROUTE, and returns the entries that the function keep accepts. The kernel filters by
// the fields of the request, but only since Linux 4.20, so keep has to check them too. It must not retain the body of
// a message.
func List[T any](ctx context.Context, kind uint16, request []byte, keep func(body []byte) (T, bool)) ([]T, error) {
	return list(ctx, unix.NETLINK_ROUTE, kind, request, keep)
}

func list[T any](
	ctx context.Context, protocol int, kind uint16, request []byte, keep func([]byte) (T, bool),
) ([]T, error) {
	return Whole(ctx, func() (kept []T, err error) {
		err = dumpOnce(protocol, kind, request, func(body []byte) {
			if entry, ok := keep(body); ok {
				kept = append(kept, entry)
			}
		})
		return kept, err
	})
}

// dumpOnce requests a list on a new socket, and calls each with the body of every message.
func dumpOnce(protocol int, kind uint16, request []byte, each func(body []byte)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1) // makes the kernel filter; see List

	header := make([]byte, unix.SizeofNlMsghdr)
	length := len(header) + len(request)
	binary.NativeEndian.PutUint32(header, uint32(length))
	binary.NativeEndian.PutUint16(header[kindAt:], kind)
	binary.NativeEndian.PutUint16(header[flagsAt:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	message := append(header, request...)
	if _, err := unix.Write(fd, message); err != nil {
		return os.NewSyscallError("write", err)
	}

	buffer := make([]byte, dumpBuffer)
	for {
		n, err := unix.Read(fd, buffer)
		if err != nil {
			return os.NewSyscallError("read", err)
		}
		done, err := readPart(buffer[:n], each)
		if err != nil {
			return err
		}
		if done {
			return nil
		}
	}
}

// readPart passes on the messages in one part of a list, and reports whether it was the last part.
func readPart(part []byte, each func(body []byte)) (done bool, err error) {
	for len(part) >= unix.SizeofNlMsghdr {
		length := int(binary.NativeEndian.Uint32(part))
		kind := binary.NativeEndian.Uint16(part[kindAt:])
		flags := binary.NativeEndian.Uint16(part[flagsAt:])
		if length < unix.SizeofNlMsghdr || length > len(part) {
			return false, errMalformed
		}
		body := part[unix.SizeofNlMsghdr:length]
		switch {
		case flags&unix.NLM_F_DUMP_INTR != 0:
			return false, ErrInterrupted
		case kind == unix.NLMSG_DONE || kind == unix.NLMSG_ERROR:
			code := int32(Uint32(body)) // 0, or a negative errno
			if code != 0 {
				return true, unix.Errno(-code)
			}
			return true, nil
		}
		each(body)
		part = After(part, length)
	}
	return false, nil
}

// Attributes yields the types and values of netlink attributes, up to the first malformed one.
func Attributes(data []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		rest := data
		for len(rest) >= unix.SizeofRtAttr {
			length := int(binary.NativeEndian.Uint16(rest))
			kind := binary.NativeEndian.Uint16(rest[2:]) &^ unix.NLA_F_NESTED
			if length < unix.SizeofRtAttr || length > len(rest) {
				return
			}
			if !yield(kind, rest[unix.SizeofRtAttr:length]) {
				return
			}
			rest = After(rest, length)
		}
	}
}

// Attribute returns the value of the first attribute of a type, or nil.
func Attribute(data []byte, wanted uint16) []byte {
	for kind, value := range Attributes(data) {
		if kind == wanted {
			return value
		}
	}
	return nil
}

// After returns the data that follows an element of the given length and its padding.
func After(data []byte, length int) []byte {
	const lowBits = unix.NLMSG_ALIGNTO - 1
	padded := (length + lowBits) &^ lowBits // rounded up to a multiple of NLMSG_ALIGNTO
	end := min(padded, len(data))
	return data[end:]
}

// Uint32 decodes a number. It returns zero if the value is too short.
func Uint32(value []byte) uint32 {
	if len(value) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(value)
}

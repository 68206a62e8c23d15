package nft

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/nldump"
)

// New returns a connection with buffers for the replies to thousands of rules.
func New(options ...nftables.ConnOption) (*nftables.Conn, error) {
	const size = 32 << 20 // the kernel allocates what is used
	setBuffers := func(c *netlink.Conn) error {
		return errors.Join(c.SetReadBuffer(size), c.SetWriteBuffer(size))
	}
	options = append(options, nftables.WithSockOptions(setBuffers))
	return nftables.New(options...)
}

// Read uses the given function to read the rules in the network namespace of this thread. It calls the function again
// if the rules changed in the meantime, so that the result is consistent.
func Read[T any](ctx context.Context, read func(*nftables.Conn) (T, error)) (T, error) {
	return nldump.Whole(ctx, func() (T, error) {
		var none T
		conn, err := New(nftables.AsLasting())
		if err != nil {
			return none, err
		}
		defer closeLater(conn.CloseLasting)
		before, errBefore := generation()
		all, err := read(conn)
		after, errAfter := generation()
		errGeneration := errors.Join(errBefore, errAfter)
		rulesChanged := errGeneration == nil && before != after
		switch {
		case rulesChanged: // this may have caused err, so it comes first
			return none, nldump.ErrInterrupted
		case err != nil:
			return none, err
		default:
			return all, errGeneration
		}
	})
}

// ChainID identifies a chain.
type ChainID struct {
	Family      nftables.TableFamily
	Table, Name string
}

// The types of netlink messages. The upper byte selects the subsystem.
const (
	typeGetTable      = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETTABLE
	typeGetSet        = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETSET
	typeGetRule       = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE
	typeGetGeneration = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN
	typeNewGeneration = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN
)

// headerSize is the length of the nftables header, which follows the netlink header.
const headerSize = 4

// attributesOf returns the part of a message that follows the nftables header.
func attributesOf(m netlink.Message) []byte {
	if len(m.Data) < headerSize {
		return nil
	}
	return m.Data[headerSize:]
}

// generation returns the number of the last transaction.
func generation() (uint32, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return 0, err
	}
	defer closeLater(conn.Close)
	replies, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: typeGetGeneration, Flags: netlink.Request},
		Data:   make([]byte, headerSize),
	})
	if err != nil {
		return 0, err
	}
	for _, m := range replies {
		attributes, err := netlink.NewAttributeDecoder(attributesOf(m))
		if err != nil {
			continue
		}
		for attributes.Next() {
			if attributes.Type() == unix.NFTA_GEN_ID {
				attributes.ByteOrder = binary.BigEndian
				return attributes.Uint32(), attributes.Err()
			}
		}
	}
	return 0, errors.New("the kernel does not report the generation of the rules")
}

// Remove adds the removal of a table to the next transaction of conn. To replace the table, add it again afterwards.
func Remove(conn *nftables.Conn, table *nftables.Table) {
	conn.AddTable(table) // deleting a missing table would fail
	conn.DelTable(table)
}

// Unsupported reports whether an error means that the kernel lacks nftables, or one of the nftables families.
func Unsupported(err error) bool {
	return errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT)
}

// Same reports whether a rule from the kernel has the wanted expressions. It ignores counters and
// values that the kernel adds.
func Same(want, read Rule) bool {
	return slices.EqualFunc(want, read, func(w, r expr.Any) bool {
		switch r := r.(type) {
		case nil:
			return false
		case *expr.Counter:
			_, ok := w.(*expr.Counter)
			return ok
		case *expr.Redir:
			// The kernel adds the end of the port range and a flag.
			_, ok := w.(*expr.Redir)
			if !ok || r.RegisterProtoMin != 1 {
				return false
			}
			return r.RegisterProtoMax == 0 || r.RegisterProtoMax == 1
		}
		wantBytes, errWant := expr.Marshal(unix.NFPROTO_INET, w)
		readBytes, errRead := expr.Marshal(unix.NFPROTO_INET, r)
		return errWant == nil && errRead == nil && bytes.Equal(wantBytes, readBytes)
	})
}

package nft

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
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
	s, err := dial()
	if err != nil {
		var none T
		return none, err
	}
	defer s.close()
	return consistently(ctx, s, func() (T, error) { return read(s.conn) })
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
	typeGetElements   = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETSETELEM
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
	s, err := dial()
	if err != nil {
		return 0, err
	}
	defer s.close()
	return s.generation()
}

// Remove adds the removal of a table to the next transaction of conn. To replace the table, add it again afterward.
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

package nft

import (
	"context"
	"errors"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// socket is a connection to nftables in the network namespace of the thread that has opened it. Its methods send the
// requests that the library lacks.
type socket struct {
	conn *nftables.Conn
	raw  *netlink.Conn // on which conn sends
}

func dial() (socket, error) {
	var s socket
	keep := func(c *netlink.Conn) error {
		s.raw = c
		return nil
	}
	var err error
	s.conn, err = New(nftables.AsLasting(), nftables.WithSockOptions(keep))
	return s, err
}

// close closes the socket in the background. The kernel closes it only when it has freed all rules that any program
// has removed, and a takeover cannot wait for that.
func (s socket) close() {
	go func() { _ = s.conn.CloseLasting() }()
}

// consistently calls a function that reads. It calls it again if the rules changed in the meantime.
func consistently[T any](ctx context.Context, s socket, read func() (T, error)) (T, error) {
	return nldump.Whole(ctx, func() (T, error) {
		var none T
		before, errBefore := s.generation()
		all, err := read()
		after, errAfter := s.generation()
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

// generation returns the number of the last transaction.
func (s socket) generation() (uint32, error) {
	replies, err := s.raw.Execute(netlink.Message{
		Header: netlink.Header{Type: typeGetGeneration, Flags: netlink.Request},
		Data:   make([]byte, headerSize),
	})
	if err != nil {
		return 0, err
	}
	if len(replies) == 0 {
		return 0, errors.New("the kernel does not report the generation of the rules")
	}
	return number(attributesOf(replies[0]), unix.NFTA_GEN_ID), nil
}

// dump returns the attributes of each object of one kind. The filter has the names that the objects must have.
func (s socket) dump(kind netlink.HeaderType, family nftables.TableFamily, filter map[uint16]string) ([][]byte, error) {
	request := netlink.NewAttributeEncoder()
	for typ, name := range filter {
		request.String(typ, name)
	}
	attributes, err := request.Encode()
	if err != nil {
		return nil, err
	}
	nftablesHeader := []byte{byte(family), unix.NFNETLINK_V0, 0, 0}
	replies, err := s.raw.Execute(netlink.Message{
		Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump},
		Data:   append(nftablesHeader, attributes...),
	})
	if err != nil {
		return nil, err
	}
	objects := make([][]byte, len(replies))
	for i, m := range replies {
		objects[i] = attributesOf(m)
	}
	return objects, nil
}

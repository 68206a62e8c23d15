package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Watch calls the function changed once at the start, and again whenever any program commits a change to the rules in
// the network namespace of this thread. It returns nil when ctx ends.
func Watch(ctx context.Context, changed func()) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return fmt.Errorf("watching nftables: %w", err)
	}
	defer func() { _ = conn.Close() }()
	errFilter := conn.SetBPF(transactionsOnly())
	errGroup := conn.JoinGroup(unix.NFNLGRP_NFTABLES)
	if err := errors.Join(errFilter, errGroup); err != nil {
		return fmt.Errorf("watching nftables: %w", err)
	}

	// A deadline in the past interrupts Receive.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	for {
		changed()
		_, err := conn.Receive()
		if ctx.Err() != nil {
			return nil
		}
		// A lost message (ENOBUFS) also means that the rules changed.
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("watching nftables: %w", err)
		}
	}
}

// Generation returns a number that changes whenever any program commits a change to the rules.
func Generation() (uint32, error) { return generation() }

// transactionsOnly returns a filter that accepts only the message at the end of each transaction.
// Loading a large file causes thousands of messages about single rules.
func transactionsOnly() []bpf.RawInstruction {
	const typeAt = 4 // in the header of a netlink message
	// The filter reads the type in network byte order, but the kernel writes it in native order.
	native := binary.NativeEndian.AppendUint16(nil, typeNewGeneration)
	kind := binary.BigEndian.Uint16(native)
	program, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: typeAt, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(kind), SkipFalse: 1},
		bpf.RetConstant{Val: 1 << 16}, // accept
		bpf.RetConstant{Val: 0},       // drop
	})
	if err != nil {
		panic("nft: " + err.Error()) // the program is constant
	}
	return program
}

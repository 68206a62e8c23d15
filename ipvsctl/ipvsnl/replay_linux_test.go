package ipvsnl

import (
	"context"
	"fmt"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Replay sends the same messages as Apply in the same batches, but encodes them in advance. Benchmarks compare Apply
// with it.
type Replay struct {
	link    *link
	batches []*batch
}

// NewReplay encodes ops for the network namespace of a file descriptor.
func NewReplay(netns int, ops []ipvsctl.Op) (*Replay, error) {
	w, err := dial(netns)
	if err != nil {
		return nil, err
	}
	r := &Replay{link: newLink(w)}
	if err := r.link.resolve(context.Background()); err != nil {
		return nil, err
	}
	for begin := 0; begin < len(ops); {
		b := &batch{}
		ignoredErrs := make([]error, len(ops))
		begin = b.fill(ops, ignoredErrs, begin, r.link.maxRequests, r.link.maxBytes)
		b.requests.setHeaders(r.link.family, 1)
		r.batches = append(r.batches, b)
	}
	return r, nil
}

// Run sends the messages, and waits for the acknowledgement of each batch.
func (r *Replay) Run() error {
	for _, b := range r.batches {
		if err := r.link.write(b.requests.bytes); err != nil {
			return fmt.Errorf("sending: %w", err)
		}
		if _, err := r.link.conn.Receive(); err != nil {
			return fmt.Errorf("receiving the acknowledgement: %w", err)
		}
	}
	return nil
}

// Close closes the socket.
func (r *Replay) Close() error { return r.link.conn.Close() }

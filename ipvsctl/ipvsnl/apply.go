package ipvsnl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Apply implements ipvsctl.Handle. It sends up to 1,000 operations to the kernel in one system call.
func (h *Handle) Apply(ctx context.Context, ops []ipvsctl.Op) []error {
	if len(ops) == 0 {
		return nil
	}
	errs := slices.Repeat([]error{errPending}, len(ops))
	err := h.transact(ctx, func(l *link) error { return l.apply(ctx, ops, errs) })
	for i := range errs {
		if errs[i] == errPending {
			errs[i] = fmt.Errorf("not tried: %w", err)
		}
	}
	allSucceeded := cmp.Or(errs...) == nil
	if allSucceeded {
		return nil
	}
	return errs
}

// errPending marks operations that were not sent.
var errPending = errors.New("pending")

// apply sends the operations in batches, and sets the error of each one. It returns an error if the link
// fails. It does not change the errors of operations that were not sent.
func (l *link) apply(ctx context.Context, ops []ipvsctl.Op, errs []error) error {
	batches, stop := l.encode(ops, errs)
	defer stop()
	for b := range batches {
		verdicts := make([]error, len(b.indices))
		err := l.send(ctx, &b.requests, verdicts)
		allAnswered := err == nil
		sent := !errors.Is(err, errNotSent)
		familyGone := false
		if allAnswered {
			familyGone, err = l.familyGone(ctx, verdicts)
		}
		for i, opIndex := range b.indices {
			switch {
			case verdicts[i] != nil:
				errs[opIndex] = explainOp(&ops[opIndex], verdicts[i], familyGone)
			case allAnswered:
				errs[opIndex] = nil
			case sent:
				errs[opIndex] = fmt.Errorf("%w: %w", ipvsctl.ErrOutcomeUnknown, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// batch holds the requests that are sent in one system call.
type batch struct {
	indices  []int // request i encodes the operation ops[indices[i]]
	requests messages
}

// encode encodes the operations in another goroutine, so that one batch is encoded while the kernel executes the
// previous one. It sets the error of operations that cannot be encoded. The returned function stops the goroutine.
func (l *link) encode(ops []ipvsctl.Op, errs []error) (<-chan *batch, func()) {
	batches := make(chan *batch)
	stop := make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		defer close(batches)
		var buffers [2]batch // the kernel executes one while the other is encoded
		free := 0            // the index of the buffer that the kernel is not executing
		size := firstBatchSize
		for begin := 0; begin < len(ops); {
			b := &buffers[free]
			maxRequests := min(size, l.maxRequests)
			begin = b.fill(ops, errs, begin, maxRequests, l.maxBytes)
			size = maxBatchSize
			if len(b.indices) == 0 {
				continue
			}
			free = 1 - free // the other buffer
			select {
			case batches <- b:
			case <-stop:
				return
			}
		}
	})
	return batches, func() {
		close(stop)
		done.Wait()
	}
}

// firstBatchSize is the number of requests in the first batch. It is small, because the kernel is idle until it
// arrives.
const firstBatchSize = 100

// fill encodes operations, starting with ops[begin], until the batch is full. A batch holds at most maxRequests
// requests, and roughly maxBytes bytes. fill returns the index of the next operation.
func (b *batch) fill(ops []ipvsctl.Op, errs []error, begin, maxRequests, maxBytes int) (end int) {
	const maxRequestBytes = 1024 // more than any request
	b.indices = b.indices[:0]
	b.requests.reset()
	for end = begin; end < len(ops); end++ {
		bytesLeft := maxBytes - len(b.requests.bytes)
		full := len(b.indices) >= maxRequests || bytesLeft <= maxRequestBytes
		if full {
			break
		}
		encodeOp := func(to *buffer) error { return to.op(&ops[end]) }
		if err := b.requests.add(encodeOp); err != nil {
			errs[end] = err
			continue
		}
		b.indices = append(b.indices, end)
	}
	return end
}

// familyGone reports whether the netlink family has disappeared or has a new number. It asks the kernel only if one of
// the verdicts might mean that.
func (l *link) familyGone(ctx context.Context, verdicts []error) (bool, error) {
	notFound := func(v error) bool { return errors.Is(v, syscall.ENOENT) }
	if !slices.ContainsFunc(verdicts, notFound) {
		return false, nil
	}
	before := l.family
	err := l.resolve(ctx)
	if errors.Is(err, ipvsctl.ErrUnavailable) {
		return true, nil
	}
	renumbered := l.family != before
	return renumbered, err
}

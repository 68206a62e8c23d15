package track

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/pidfd"
)

// Clients are waiting while a check looks for the successor of a process that has exited, and reading a process's files
// takes tens of microseconds. This file keeps that search short on a host with thousands of processes.

const (
	// manyProcesses is the number of processes above which a check remembers the ones that don't match.
	manyProcesses = 500
	// surveyEvery is how often it brings that list up to date.
	surveyEvery = 30 * time.Second
	// retryPortsEvery is how often the search for a successor tries the program's ports.
	retryPortsEvery = time.Millisecond
)

// strangers holds the processes that run other programs. It's never modified.
type strangers struct {
	pids map[int]bool
	// young holds the processes that were new at the last survey. A script may yet turn into the program with exec, so
	// they're only examined at the next one.
	young map[int]bool
	at    time.Time
}

// searchAll looks at every process, and starts a new list of strangers.
func (p *processCheck) searchAll(ctx context.Context, now time.Time) ([]int, error) {
	others := make(map[int]bool)
	pids, err := p.search(ctx, func(int) bool { return false }, func(pid int) { others[pid] = true })
	if len(others) <= manyProcesses {
		others = nil
	}
	p.strangers.Store(&strangers{pids: others, at: now})
	return pids, err
}

// surveyIfDue updates the list of strangers.
func (p *processCheck) surveyIfDue(ctx context.Context, now time.Time, found *processes) {
	before := p.strangers.Load()
	if now.Sub(before.at) < surveyEvery {
		return
	}
	next := &strangers{pids: make(map[int]bool), young: make(map[int]bool), at: now}
	defer p.strangers.Store(next)
	names, _ := listDirectory(p.Root) // without the list, the next search only takes longer
	if len(names) <= manyProcesses {
		return
	}
	for _, name := range names {
		switch pid, err := strconv.Atoi(name); {
		case err != nil:
		case before.pids[pid], found.inSession && pidfd.LacksSession(pid):
			next.pids[pid] = true
		case before.young[pid] && ctx.Err() == nil && !p.matches(pid):
			next.pids[pid] = true
		default:
			next.young[pid] = true
		}
	}
}

// searchSuccessors looks for the processes that are left after one has exited. It gives up as soon as all of the
// program's ports are closed, because no successor is serving then.
func (p *processCheck) searchSuccessors(ctx context.Context, exited *processes) ([]int, error) {
	if p.portsAreClosed(ctx) {
		return nil, nil
	}
	errClosed := errors.New("the ports have closed")
	var retries sync.WaitGroup
	defer retries.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if len(p.Ports) > 0 { // a worker that's still exiting may have kept them open
		retries.Go(func() {
			for ctx.Err() == nil {
				time.Sleep(retryPortsEvery)
				if p.portsAreClosed(ctx) {
					cancel(errClosed)
				}
			}
		})
	}
	known := p.strangers.Load().pids
	skips := func(pid int) bool { return known[pid] || (exited.inSession && pidfd.LacksSession(pid)) }
	pids, err := p.search(ctx, skips, func(int) {})
	if errors.Is(context.Cause(ctx), errClosed) {
		return nil, nil
	}
	return pids, err
}

// portsAreClosed reports whether the program has ports, and all of them refuse a connection.
func (p Process) portsAreClosed(ctx context.Context) bool {
	mayBeOpen := func(port uint16) bool {
		target := healthcheck.Target{Address: netip.AddrPortFrom(p.Loopback, port)}
		return handshake(ctx, target).Reason != healthcheck.ReasonRefused
	}
	return len(p.Ports) > 0 && !slices.ContainsFunc(p.Ports, mayBeOpen)
}

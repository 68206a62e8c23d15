package realserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// claimFindings checks that no other host on the segment uses one of this host's real-server addresses. The director
// could otherwise send packets to that host.
func (r *Runner) claimFindings(ctx context.Context, state State) ([]Finding, error) {
	all := make([]Finding, len(state.Own))
	errs := make([]error, len(state.Own))
	var probes sync.WaitGroup
	for i, a := range state.Own {
		probes.Go(func() { all[i], errs[i] = r.claimFinding(ctx, a) })
	}
	probes.Wait()
	return all, errors.Join(errs...)
}

func (r *Runner) claimFinding(ctx context.Context, own HostAddress) (Finding, error) {
	item := fmt.Sprintf("holders of %s on %s", own.Address, own.Interface)
	f := Finding{Item: item, Want: onlyThisHost, Got: onlyThisHost, OK: true}
	others, err := r.kernel().Claimants(ctx, own.Interface, own.Address)
	switch {
	case errors.Is(err, fs.ErrPermission) || ctx.Err() != nil:
		return f, err
	case err != nil: // an interface that does not support ARP
		f.Got = "unknown: " + err.Error()
	case len(others) > 0:
		f.Got = "this host and " + strings.Join(others, ", ")
		f.OK = false
		f.Remedy = "give the host with that MAC a different address: " +
			"the director sends to the one that answers first"
	}
	return f, nil
}

func (r *Runner) sourceReplaced(ctx context.Context, server netip.Addr) bool {
	return r.SourceReplaced != nil && r.SourceReplaced(ctx, server)
}

// replyFindings checks that replies to clients leave through a director.
func (r *Runner) replyFindings(ctx context.Context, state State) ([]Finding, error) {
	var all []Finding
	for _, reply := range state.Replies {
		directors := slicesx.Map(reply.Via, netip.Addr.String)
		f := Finding{
			Item:     "way of replies from " + reply.From.String() + " to clients",
			Want:     "via " + strings.Join(directors, " or "),
			OK:       true,
			Services: reply.Services,
		}
		routes, err := r.kernel().ReplyWays(ctx, reply.From)
		if err != nil {
			return nil, err
		}
		var got []string
		for _, route := range routes {
			way := cmp.Or(route.String(), noGateway)
			got = append(got, way)
			if !slices.Contains(reply.Via, route.Gateway) {
				f.OK = false
			}
		}
		f.Got = strings.Join(got, " and ")
		if !f.OK && r.sourceReplaced(ctx, reply.From) {
			f.Got += ", but the director replaces the source"
			f.OK = true
		}
		if !f.OK {
			f.Remedy = "replies must leave through the director, which also reroutes SSH: " +
				"if you log in from another network, first add a route to it through the present gateway; then, " +
				"in the network configuration of the system, set the default route to the " +
				`address of the director in the network of this host; or use forward = "snat"`
		}
		all = append(all, f)
	}
	return all, nil
}

// Package vipprobe checks whether a real server accepts packets for a VIP. It sends packets like those that a director
// forwards with DR or TUN. This host needs neither the IPVS table nor the VIP for that. To recognize a server that is
// down, it also sends a packet to the server's own address.
package vipprobe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Type is the type of these checks. The Address of a target is the VIP, and its Real field is the server's own address.
const Type = "reach"

// Way is the forwarding method by which packets reach a real server: a tunnel, or DR for the zero value.
type Way struct {
	Tunnel string `json:"tunnel,omitempty"` // "ipip", "gre" or "gue"
	Port   uint16 `json:"port,omitempty"`   // only for GUE
}

// Options encodes w as the options of a check.
func (w Way) Options() healthcheck.Options {
	text, err := json.Marshal(w)
	if err != nil {
		panic("encoding a way: " + err.Error()) // impossible for these fields
	}
	return healthcheck.Options(text)
}

// Types returns the checker of this package for healthcheck.Runner.Extend.
func Types() map[string]func(healthcheck.Options) (healthcheck.Checker, error) {
	return map[string]func(healthcheck.Options) (healthcheck.Checker, error){Type: checker}
}

// Wait is how long a check waits for replies. The timeout of a target must be longer, because an
// unfinished check is inconclusive.
const Wait = time.Second

func checker(o healthcheck.Options) (healthcheck.Checker, error) {
	var way Way
	if err := json.Unmarshal([]byte(o), &way); err != nil {
		return nil, fmt.Errorf("reading the options: %w", err)
	}
	return func(ctx context.Context, now time.Time, t healthcheck.Target) healthcheck.Result {
		got, err := probeServer(ctx, way, t.Address, t.Real, now)
		return judge(got, err, t.Address.Addr())
	}, nil
}

// reply is the reply to a SYN.
type reply uint8

const (
	noReply reply = iota
	accepted
	refused
)

// replies are the replies from the VIP and from the server's own address.
type replies struct {
	virtual, own reply
	// fromOther means that another machine replied for the VIP, because the server forwarded the packet instead of
	// accepting it.
	fromOther bool
	// incomplete means that there was not enough time to wait for a reply from the VIP.
	incomplete bool
	// routed means that there is a router between this host and the server. The router might drop replies from the VIP
	// to this host, and still pass replies to clients.
	routed bool
}

// errNotApplicable means that this host cannot check the server.
var errNotApplicable = errors.New("this host cannot check the server")

// judge returns the result of a check. It is a failure only if the cause is certain to be the VIP.
func judge(got replies, err error, virtual netip.Addr) healthcheck.Result {
	skipped := errors.Is(err, errNotApplicable) || errors.Is(err, context.Canceled)
	switch {
	case err != nil && !skipped:
		return healthcheck.Result{
			Outcome: healthcheck.Inconclusive,
			Reason:  healthcheck.ReasonCannot,
			Detail:  err.Error(),
		}
	case skipped:
		return healthcheck.Result{Outcome: healthcheck.Moot}
	case got.own == noReply:
		return healthcheck.Result{Outcome: healthcheck.Moot, Reason: healthcheck.ReasonUnreachable}
	case got.virtual == accepted:
		return healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonConnected}
	case got.virtual == refused && got.own == refused: // the server has the VIP, but no TCP socket on the port
		return healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonAnswered}
	case got.virtual == refused:
		detail := fmt.Sprintf("the server refuses connections to %s, but accepts those to its own address%s",
			virtual, phrase.Remedy("configure its program to listen on all addresses"))
		return healthcheck.Result{
			Outcome: healthcheck.Fail,
			Reason:  healthcheck.ReasonVIP,
			Detail:  detail,
		}
	case got.routed || got.fromOther || got.incomplete:
		return healthcheck.Result{Outcome: healthcheck.Moot}
	}
	const remedy = "run haldir join there with a token from haldir token, " +
		"or copy the current config there and run systemctl reload-or-restart haldir-realserver"
	detail := fmt.Sprintf("the server does not accept packets for %s, probably because it lacks that address%s",
		virtual, phrase.Remedy(remedy))
	return healthcheck.Result{
		Outcome: healthcheck.Fail,
		Reason:  healthcheck.ReasonVIP,
		Detail:  detail,
	}
}

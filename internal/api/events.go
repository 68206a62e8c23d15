package api

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
)

// maxWait is how long a request may wait for an event. It is well below requestTimeout.
const maxWait = 20 * time.Second

// EventsRequest selects events.
type EventsRequest struct {
	After uint64        // only events with a higher ID
	Since time.Time     // only events since this time
	Wait  time.Duration // how long to wait if there is no event, at most maxWait
	// Others also requests the events of the other nodes that have the pair key and answer within a few seconds.
	Others bool
	// Pair is like Others, but also lists the nodes that don't answer, and fails without a pair key. Both only work on
	// the Unix socket.
	Pair bool
}

// EventsResult lists the selected events, the oldest first.
type EventsResult struct {
	Node   string          `json:"node"`             // the name of this node
	Events []journal.Event `json:"events"`           // the events of this node
	Others []OtherEvents   `json:"others,omitempty"` // the events of other nodes, if requested
}

// OtherEvents are the events of another node, the oldest first. Their times are converted to this node's clock.
type OtherEvents struct {
	Node   string          `json:"node"`   // the name of the node
	Events []journal.Event `json:"events"` // its events, the oldest first
	// Problem is why the node's events are missing, if they are. Events then only has those about its recent moves,
	// as far as this node has a copy.
	Problem string `json:"problem,omitempty"`
	// Ahead is how far the node's clock is ahead of this node's, if a difference was noticed. It is negative if the
	// clock is behind.
	Ahead Milliseconds `json:"ahead_ms,omitempty"`
}

// History is a node's answer to another node that asks for its events.
type History struct {
	At     time.Time       `json:"at"` // the current time on the clock that the events' times refer to
	Events []journal.Event `json:"events"`
}

// Events returns the selected events.
func (c *Client) Events(ctx context.Context, request EventsRequest) (EventsResult, error) {
	query := url.Values{}
	if request.After != 0 {
		query.Set("after", strconv.FormatUint(request.After, 10))
	}
	if !request.Since.IsZero() {
		query.Set("since", request.Since.Format(time.RFC3339Nano))
	}
	if request.Wait != 0 {
		query.Set("wait", request.Wait.String())
	}
	if request.Others {
		query.Set("others", "true")
	}
	if request.Pair {
		query.Set("pair", "true")
	}
	return get[EventsResult](ctx, c, "events?"+query.Encode())
}

// ParseEventsRequest parses a query.
func ParseEventsRequest(query url.Values) (EventsRequest, error) {
	var r EventsRequest
	var err error // the first error ends the parsing
	if s := query.Get("after"); s != "" {
		r.After, err = strconv.ParseUint(s, 10, 64)
	}
	if s := query.Get("since"); s != "" && err == nil {
		r.Since, err = time.Parse(time.RFC3339Nano, s)
	}
	if s := query.Get("wait"); s != "" && err == nil {
		r.Wait, err = time.ParseDuration(s)
	}
	if s := query.Get("others"); s != "" && err == nil {
		r.Others, err = strconv.ParseBool(s)
	}
	if s := query.Get("pair"); s != "" && err == nil {
		r.Pair, err = strconv.ParseBool(s)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	r.Wait = min(r.Wait, maxWait)
	r.Wait = max(r.Wait, 0)
	return r, nil
}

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
	// Others also requests the events of other nodes, limited to events that affect clients. This takes at most a
	// few seconds.
	Others bool
}

// EventsResult lists the selected events, the oldest first.
type EventsResult struct {
	Events []journal.Event `json:"events"`           // the events of this node
	Others []OtherEvents   `json:"others,omitempty"` // the events of other nodes, if requested
}

// OtherEvents are the events of another node, the oldest first. Their times are converted to this node's clock.
type OtherEvents struct {
	Node   string          `json:"node"`   // the name of the node
	Events []journal.Event `json:"events"` // its events, the oldest first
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
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	r.Wait = min(r.Wait, maxWait)
	r.Wait = max(r.Wait, 0)
	return r, nil
}

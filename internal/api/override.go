package api

import (
	"context"
	"fmt"
	"net/url"
	"time"
)

// Override is an operator's setting for one real server. It lasts across restarts and reloads, until it is
// revoked.
type Override struct {
	// The kind of override: "drain", "disable" or "weight".
	What string `json:"what"`
	// Weight replaces the configured weight. It is set only if What is "weight".
	Weight uint32    `json:"weight,omitempty"`
	By     string    `json:"by"`               // who set it
	At     time.Time `json:"at"`               // when it was set
	Reason string    `json:"reason,omitempty"` // the reason that this user gave
	// Until is when a drain ends even if connections are left. Zero means never.
	Until time.Time `json:"until,omitzero"`
	// Ended is when a drain ended and the server was removed from the pool. Left is how many connections the server
	// still had then.
	Ended time.Time `json:"ended,omitzero"`
	Left  uint32    `json:"left,omitempty"`
	// Uncounted is set instead of Left if the master couldn't count the connections, as during a linger.
	Uncounted bool `json:"uncounted,omitempty"`
}

// String describes the effect of the override.
func (o Override) String() string {
	switch {
	case o.What == OverrideWeight:
		return fmt.Sprintf("weight %d", o.Weight)
	case o.What == OverrideDrain && !o.Ended.IsZero():
		return "drained"
	case o.What == OverrideDrain:
		return "draining"
	}
	return "disabled"
}

// The kinds of overrides.
const (
	OverrideDrain   = "drain"   // no new connections; removed when the open ones have ended
	OverrideDisable = "disable" // removed at once
	OverrideWeight  = "weight"  // different weight

	// OverrideMaintenance puts a node into maintenance. It occurs only in an OverrideRecord. That record's Service is
	// empty, and its Ended is the time when the node carried it out.
	OverrideMaintenance = "maintenance"
)

// OverrideRecord is an override together with what it applies to, in the form that nodes save and send to each other.
type OverrideRecord struct {
	Service string `json:"service"`
	Real    string `json:"real"` // the real server's name in the config; in a maintenance record, the node name
	Override
	// Stamp is higher than the stamp of every record that was known when this one was made. Earlier versions did
	// not set it.
	Stamp int64 `json:"stamp,omitempty"`
	// Here limits the override to one node of a pair.
	Here bool `json:"here,omitempty"`
	// Revoked marks an override that was revoked. Such records are kept, so that a node that was away does not bring them
	// back.
	Revoked bool `json:"revoked,omitempty"`
	// Key identifies the pair key under which a maintenance was requested. If that key is removed before the node has
	// followed the request, the request ends.
	Key string `json:"key,omitempty"`
}

// revokingActions maps each kind of override to the Order.Action that revokes it.
var revokingActions = map[string]string{
	OverrideDrain:   "undrain",
	OverrideDisable: "enable",
	OverrideWeight:  "configured",
}

// Action returns the Order.Action that produced this record.
func (o OverrideRecord) Action() string {
	if o.Revoked {
		return revokingActions[o.What]
	}
	return o.What
}

// Followed reports whether this record has put a node into maintenance.
func (o OverrideRecord) Followed() bool {
	return o.What == OverrideMaintenance && !o.Revoked && !o.Ended.IsZero()
}

// Waits reports whether this record concerns the maintenance of a node that has not followed it yet.
func (o OverrideRecord) Waits() bool { return o.What == OverrideMaintenance && o.Ended.IsZero() }

// Order sets or revokes an override.
type Order struct {
	Service string `json:"service"` // the name of the service
	// Real is the address of the real server, with a port if the config has one.
	Real string `json:"real"`
	// Action is "drain", "undrain", "disable", "enable", "weight" or "configured". The action "configured" revokes a
	// weight override.
	Action string `json:"action"`
	Weight uint32 `json:"weight,omitempty"` // the new weight, for the action "weight"
	// Timeout limits how long a drain may take. Zero means the drain time of the service, and a negative value
	// means no limit.
	Timeout Milliseconds `json:"timeout_ms,omitempty"`
	Reason  string       `json:"reason,omitempty"` // shown in the status
	// Here limits the override to this node, even if a pair key would otherwise share it.
	Here bool `json:"here,omitempty"`
	// Stamp becomes the stamp of the OverrideRecord. The director sets it.
	Stamp int64 `json:"-"`
}

// Server is the state of one real server in the kernel, over all listeners of its service.
type Server struct {
	Service   string     `json:"service"`        // the name of the service
	Real      string     `json:"real"`           // the real server, as in the config
	Name      string     `json:"name,omitempty"` // its name, if it has one
	Overrides []Override `json:"overrides"`      // the overrides in effect
	// Changed is whether the request changed anything. It is set only in the response to a request.
	Changed bool `json:"changed"`
	// WasNeeded is true if the request has left the service without its quorum. It is set only in the response to a
	// request.
	WasNeeded bool `json:"was_needed,omitempty"`
	// Loaded counts the listeners at which the kernel has an entry for the server. Listeners counts all listeners at
	// which the server serves.
	Loaded    int `json:"loaded"`
	Listeners int `json:"listeners"`
	// Weight is the highest weight among the server's entries in the kernel.
	Weight   uint32 `json:"weight"`
	Active   uint32 `json:"active_connections"`   // active connections
	Inactive uint32 `json:"inactive_connections"` // inactive connections
	// Persistent counts the clients that persistence sends to this server even at weight 0. It is set only with
	// expire_quiescent_template = false. In the result of a drain, it counts those that had to move.
	Persistent uint32 `json:"persistent_clients,omitempty"`
	// Master is true if this node holds the service's VIP. Otherwise the connections do not pass through this
	// node.
	Master bool      `json:"master"`
	At     time.Time `json:"at"` // when the kernel was read
	// Others are the other nodes that share overrides. It is set only in the response to a request.
	Others []Partnership `json:"others,omitempty"`
	// Members is the server at each listener of the master. Only the commands with --wait add it.
	Members []Member `json:"members,omitempty"`
}

// Draining returns the current or completed drain, or nil.
func (s Server) Draining() *Override {
	for i := range s.Overrides {
		if s.Overrides[i].What == OverrideDrain {
			return &s.Overrides[i]
		}
	}
	return nil
}

// Order sets or revokes an override, and returns the state of the server.
func (c *Client) Order(ctx context.Context, order Order) (Server, error) {
	return post[Server](ctx, c, "order", order)
}

// Server returns the state of one real server.
func (c *Client) Server(ctx context.Context, service, real string) (Server, error) {
	query := url.Values{"service": {service}, "real": {real}}
	return get[Server](ctx, c, "server?"+query.Encode())
}

package api

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// ErrInvalid is wrapped by errors about an invalid request, such as one for an unknown virtual router.
// Nothing was changed.
var ErrInvalid = errors.New("invalid request")

// FailoverRequest asks for a handover.
type FailoverRequest struct {
	// Routers are the names of the virtual routers. If the list is empty, this node hands over every virtual router for
	// which it is master. With a pair key, a node that isn't master of any of them forwards the request to the master.
	Routers []string `json:"routers,omitempty"`
	// Shutdown is set if the host is shutting down or rebooting. The journal records that instead of the caller.
	Shutdown bool `json:"shutdown,omitempty"`
	// Here keeps a backup from forwarding the request to the master.
	Here bool `json:"here,omitempty"`
	// Force hands over even if the successor would serve clients worse. Shutdown implies it.
	Force bool `json:"force,omitempty"`
	// Linger replaces the configured linger for this move, and may be up to 24 hours. Zero cuts the open connections.
	Linger *Milliseconds `json:"linger_ms,omitempty"`
}

// FailbackRequest asks to move the virtual routers to their preferred nodes.
type FailbackRequest struct {
	// Linger replaces the configured linger for this move, and may be up to 24 hours. Zero cuts the open connections.
	Linger *Milliseconds `json:"linger_ms,omitempty"`
}

// FailoverResult is the result of a handover.
type FailoverResult struct {
	// Done is set if every router was handed over: the successor's advert was
	// heard, and this node no longer holds the VIPs.
	Done      bool       `json:"done"`
	By        Caller     `json:"by"`        // who requested it
	Handovers []Handover `json:"handovers"` // one for each virtual router
	// Node is the master to which this node has forwarded the request, if any. The result is then that node's.
	Node string `json:"node,omitempty"`
	// Lingers lists the blocks whose open connections finish on this node.
	Lingers []LingerStatus `json:"lingers,omitempty"`
	// Relays lists, after a failback, the blocks whose open connections finish on another node.
	Relays []RelayStatus `json:"relays,omitempty"`
	// Refused is the reason if nothing was attempted.
	Refused string `json:"refused,omitempty"`
}

// Handover is the result for one virtual router.
type Handover struct {
	Router string `json:"router"` // the name of the virtual router
	// Node is the name of the successor. It is empty if unknown.
	Node string `json:"node,omitempty"`
	// AwaitsFailback is set if this is the preferred node, and the VIPs stay on the successor until a failback.
	AwaitsFailback bool `json:"awaits_failback,omitempty"`
	// To is the source address of the successor's adverts, and Priority is the successor's priority.
	To       string `json:"to,omitempty"`
	Priority uint8  `json:"priority,omitempty"`
	// Age is how old the successor's last advert was when the handover ended.
	Age  Milliseconds `json:"advert_age_ms,omitempty"`
	Took Milliseconds `json:"took_ms"` // how long it took
	// Taken is set if this node became master again: by a failback, or because the successor did not answer.
	Taken bool `json:"taken,omitempty"`
	// Problem is the reason if the virtual router was not handed over or taken back.
	Problem string `json:"problem,omitempty"`
	// NeedsForce is set if the only problem is that clients would be worse off.
	NeedsForce bool `json:"needs_force,omitempty"`
	// Connections is absent if no open connection is known to suffer.
	Connections HandedConnections `json:"connections,omitzero"`
}

// HandedConnections is what a handover has done to the open TCP connections.
type HandedConnections struct {
	Cut       int    `json:"cut,omitempty"`       // how many cannot continue
	Uncounted string `json:"uncounted,omitempty"` // why that number is unknown
	KeptBy    string `json:"kept_by,omitempty"`   // the setting that would keep them, if there is one
	NoLinger  string `json:"no_linger,omitempty"` // why the linger that was asked for has not begun
	// Shortened is why the linger is shorter than configured.
	Shortened string `json:"shortened,omitempty"`
	// Uncopied is why the connection sync had not sent the whole table when the handover began.
	Uncopied string `json:"uncopied,omitempty"`
}

// Maintenance keeps a node from becoming master.
type Maintenance struct {
	Since  time.Time `json:"since"`            // when it was switched on
	By     Caller    `json:"by"`               // who switched it on
	Reason string    `json:"reason,omitempty"` // the reason that this user gave
	// Until is when the maintenance ends automatically. Zero means never.
	Until time.Time `json:"until,omitzero"`
}

// MaintenanceRequest switches maintenance on or off.
type MaintenanceRequest struct {
	On     bool   `json:"on"`               // true to switch maintenance on, false to switch it off
	Reason string `json:"reason,omitempty"` // at most MaxReason octets
	// Force switches maintenance even if no other node takes over, or if clients would be worse off.
	Force bool `json:"force,omitempty"`
	// For is how long the maintenance lasts. Zero means until it is switched off.
	For Milliseconds `json:"for_ms,omitempty"`
	// Node is another node with the same pair key, or empty for this one.
	Node string `json:"node,omitempty"`
	// Linger replaces the configured linger for this move, and may be up to 24 hours. Zero cuts the open connections.
	// It also applies to connections that are already finishing on the node.
	Linger *Milliseconds `json:"linger_ms,omitempty"`
}

// MaxReason is the maximum length of the reason for a maintenance, in octets.
const MaxReason = 1000

// MaintenanceResult is the result of switching maintenance.
type MaintenanceResult struct {
	// Done is set once the node was seen in the requested state: in maintenance, none of its virtual routers takes part
	// in elections; after maintenance, all of them may take part again.
	Done bool `json:"done"`
	// Maintenance is the current maintenance, if any.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	Handovers   []Handover   `json:"handovers,omitempty"` // one for each virtual router for which this node was master
	// Refused is the reason if nothing was changed.
	Refused string `json:"refused,omitempty"`
	// Later is the reason why the other node could not carry out the request yet, if any. That node carries it out as
	// soon as it can be reached.
	Later string `json:"later,omitempty"`
	// WasOff is set if there was no maintenance to end.
	WasOff bool `json:"was_off,omitempty"`
	// Anycast lists the node's anycast VIPs. In maintenance they are withdrawn, and their linger is over.
	Anycast []netip.Addr `json:"anycast,omitempty"`
	// NoRouters is set if the node has only anycast VIPs, and no virtual router.
	NoRouters bool `json:"no_routers,omitempty"`
}

// MaintenanceCommand returns the command that switches the maintenance of a node on or off.
func MaintenanceCommand(on bool, node string) string {
	if on {
		return strings.TrimSpace("haldir maintenance on " + node)
	}
	return strings.TrimSpace("haldir maintenance off " + node)
}

// ReconfigureRequest is a reload with options.
type ReconfigureRequest struct {
	// Previous selects the previous config instead of the one on disk.
	Previous bool `json:"previous,omitempty"`
	// DryRun returns what would change without changing anything.
	DryRun bool `json:"dry_run,omitempty"`
	// Confirm is the time after which the change is undone unless it is confirmed. Zero means never.
	Confirm Milliseconds `json:"confirm_ms,omitempty"`
	// Pair applies this node's config files on all nodes with the same pair key.
	Pair bool `json:"pair,omitempty"`
	// Force applies a change even if a working service would fall below its quorum, or a new tracker fails on the master.
	Force bool `json:"force,omitempty"`
	// Change contains files that replace this node's config files. Only another node with the same pair key can apply a
	// change. Other clients can send one only for a dry run.
	Change *Change `json:"change,omitempty"`
}

// The limits of ReconfigureRequest.Confirm.
const (
	MinConfirm = time.Second
	MaxConfirm = 24 * time.Hour
)

// ConfirmRequest asks to keep the last config change.
type ConfirmRequest struct {
	// Force keeps the change even if it may have caused an outage.
	Force bool `json:"force,omitempty"`
}

// ConfirmResult is the result of a confirmation.
type ConfirmResult struct {
	// Until is when the change would have been undone.
	Until time.Time `json:"until"`
	// Others are the other nodes that were asked to keep the same change.
	Others []Partnership `json:"others,omitempty"`
	// Follows names the node whose config this node now applies. It is set only if this node was not running the
	// confirmed change.
	Follows string `json:"follows,omitempty"`
	// Unstored lists the nodes that run the change but could not store it. They try again.
	Unstored []Unstored `json:"unstored,omitempty"`
}

// Unstored is a node that could not store a confirmed change.
type Unstored struct {
	Node string `json:"node"` // the name of the node
	// Problem explains which config the node would return to after a restart, and why.
	Problem string `json:"problem"`
}

// Reconfigure is Reload with options. If request.Pair is set, it can take up to HandoverBound.
func (c *Client) Reconfigure(ctx context.Context, request ReconfigureRequest) (ReloadResult, error) {
	return call[ReloadResult](ctx, c, HandoverBound, http.MethodPost, "reconfigure", request)
}

// Confirm keeps the last config change.
func (c *Client) Confirm(ctx context.Context, request ConfirmRequest) (ConfirmResult, error) {
	return call[ConfirmResult](ctx, c, HandoverBound, http.MethodPost, "confirm", request)
}

// ZeroRequest asks for a reset of the kernel's counters.
type ZeroRequest struct {
	// Service is the name of a service. If it is empty, all configured services are reset.
	Service string `json:"service,omitempty"`
}

// ZeroResult is the result of a reset, for each listener.
type ZeroResult struct {
	By       Caller          `json:"by"`       // who requested it
	Services []ZeroedService `json:"services"` // one for each listener
}

// ZeroedService is one listener of a service.
type ZeroedService struct {
	Service string `json:"service"` // the name of the service
	Listen  string `json:"listen"`  // the listener
	// Before holds the counters from before the reset. It is absent if the kernel does not have the service.
	Before *Stats `json:"before,omitempty"`
	// Problem is the reason why the reset failed, if it did.
	Problem string `json:"problem,omitempty"`
}

// Zero resets the kernel's counters.
func (c *Client) Zero(ctx context.Context, request ZeroRequest) (ZeroResult, error) {
	return post[ZeroResult](ctx, c, "zero", request)
}

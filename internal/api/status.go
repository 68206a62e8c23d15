package api

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Version is the version of the API. It changes if a field is removed or changes its meaning, but not for new
// fields.
const Version = "v1"

// Milliseconds is a duration in milliseconds.
type Milliseconds float64

// Since returns the milliseconds from then to now.
func Since(then, now time.Time) Milliseconds { return MillisecondsOf(now.Sub(then)) }

// MillisecondsOf converts a duration.
func MillisecondsOf(d time.Duration) Milliseconds {
	rounded := d.Round(time.Microsecond)
	return Milliseconds(float64(rounded) / float64(time.Millisecond))
}

// Duration converts m to a time.Duration.
func (m Milliseconds) Duration() time.Duration {
	return time.Duration(float64(m) * float64(time.Millisecond))
}

// Status is the state of one node.
type Status struct {
	API     string    `json:"api"`     // the version of the API
	Node    string    `json:"node"`    // the name of this node
	At      time.Time `json:"at"`      // when the status was read
	Release string    `json:"release"` // the version of the running program

	// Pair is the verdict on all nodes together.
	Pair PairStatus `json:"pair"`

	// LastFailure is absent if the events of this node show no failure of a master in the last 24 hours.
	LastFailure *Failure `json:"last_failure,omitempty"`

	// Maintenance is set while an operator keeps this node from becoming master.
	Maintenance *Maintenance `json:"maintenance,omitempty"`

	// Drill is absent if there was no drill on this node.
	Drill *DrillStatus `json:"drill,omitempty"`

	// Lateness is how late adverts were sent since the speaker started. It is absent if unknown.
	Lateness *LatenessStatus `json:"advert_lateness,omitempty"`
	// EventsLost counts the events that were not written to disk.
	EventsLost uint64 `json:"events_lost,omitempty"`

	// UpgradeProblem is the reason why the last upgrade was undone, if it was.
	UpgradeProblem string `json:"upgrade_problem,omitempty"`

	Config    ConfigStatus    `json:"config"`    // the running config
	Processes []ProcessStatus `json:"processes"` // the processes of haldir
	Routers   []RouterStatus  `json:"routers"`   // the virtual routers, one for each address family
	// Interfaces are the interfaces of the virtual routers.
	Interfaces []InterfaceStatus `json:"vrrp_interfaces,omitempty"`
	// Lingers lists the blocks whose open connections finish on this node after a handover.
	Lingers []LingerStatus `json:"lingers,omitempty"`
	// Relays lists the blocks of which this node is master, while connections finish on the previous one.
	Relays []RelayStatus `json:"relays,omitempty"`
	// Anycast has the [[anycast]] blocks.
	Anycast []AnycastStatus `json:"anycast,omitempty"`
	// Groups are the sync groups.
	Groups   []GroupStatus   `json:"sync_groups,omitempty"`
	Services []ServiceStatus `json:"services"` // one for each listener of a service
	// Removed lists the services that are no longer configured, but still have connections.
	Removed []RemovedStatus `json:"removed,omitempty"`
	// Directors are the other nodes that sent messages.
	Directors []DirectorStatus `json:"directors,omitempty"`
	// Sync is the connection sync. It is absent if none is configured.
	Sync *SyncStatus `json:"connection_sync,omitempty"`
	// ConnectionTable is absent on a node without services, or if it could not be read.
	ConnectionTable *ConnectionTableStatus `json:"connection_table,omitempty"`
	// Conntrack is absent if the kernel has no conntrack table with a limit, or if that could not be read.
	Conntrack *ConntrackStatus `json:"conntrack,omitempty"`
	// Drift is absent if no other program changed haldir's part of the IPVS table.
	Drift *DriftStatus `json:"drift,omitempty"`
	// Foreign lists the IPVS services of other programs.
	Foreign []string `json:"foreign,omitempty"`
	// Problems lists everything that is wrong. It is empty if all is well.
	Problems []string `json:"problems"`
	// Unknown lists parts that could not be read, with the reason.
	Unknown []string `json:"unknown,omitempty"`
}

// Failure is a failure that has cost a master its role.
type Failure struct {
	At   time.Time `json:"at"`   // when this node recorded it, or was last known to be alive before a crash
	Text string    `json:"text"` // which node took over and why, as far as this node knows
}

// ConfigStatus is the running config.
type ConfigStatus struct {
	Path   string    `json:"path"`   // the file or directory that the config was read from
	Digest string    `json:"digest"` // SHA-256 of its canonical form, equal on both nodes
	Loaded time.Time `json:"loaded"` // when it was read
	// LastReload is the result of the last reload, if there was one.
	LastReload *ReloadResult `json:"last_reload,omitempty"`
	// Until is when the last change will be undone unless an operator confirms it. It is absent otherwise.
	Until *time.Time `json:"until,omitempty"`
	// RolledBack is when a previous config replaced the one on disk. It is absent while the config on disk is
	// running.
	RolledBack *time.Time `json:"rolled_back,omitempty"`
}

// ProcessStatus is one process of the node, as its supervisor reports it.
type ProcessStatus struct {
	Role string `json:"role"` // supervisor, speaker, director or checker
	PID  int    `json:"pid"`  // 0 while it is not running
	// Since is when it started, or if it is not running, when it ended.
	Since    time.Time    `json:"since"`
	Restarts int          `json:"restarts"`               // how often it was restarted after it died
	LastExit string       `json:"last_exit,omitempty"`    // how it last ended
	Down     Milliseconds `json:"last_down_ms,omitempty"` // how long it was down after its last exit
	// Scheduling is the kernel's scheduling policy, and the reason if real-time scheduling was refused.
	Scheduling string `json:"scheduling,omitempty"`
}

// Process returns the process of a role, or the zero value.
func (s Status) Process(role supervisor.Role) ProcessStatus {
	p, _ := slicesx.Find(s.Processes, func(p ProcessStatus) bool {
		return p.Role == string(role)
	})
	return p
}

// RouterStatus is one virtual router and its VIPs.
type RouterStatus struct {
	Name      string          `json:"name"`      // the name, followed by /ipv6 for the second address family
	Interface string          `json:"interface"` // the interface of its adverts
	VRID      uint8           `json:"vrid"`      // the virtual router ID
	State     vrrpstate.State `json:"state"`     // init, backup, master, leaving, unknown
	Since     time.Time       `json:"since"`     // when the state began
	Reason    string          `json:"reason"`    // the reason for the last transition
	// Ineligible is the reason why this node must not be master, if any.
	Ineligible string `json:"ineligible,omitempty"`
	// Nodes are the roles of all nodes that take part in the election, and of any other master.
	Nodes []NodeRole `json:"nodes,omitempty"`
	// Ceded is set after a requested handover, until this node is master again. While it is set, this node does not
	// preempt.
	Ceded bool `json:"ceded,omitempty"`
	// SplitBrain is set while another node is also master. SplitBrains counts how often that happened since the
	// director process started.
	SplitBrain  *SplitBrain `json:"split_brain,omitempty"`
	SplitBrains uint64      `json:"split_brains"`
	// Transitions counts the state changes, by new state.
	Transitions map[string]uint64 `json:"transitions,omitempty"`
	// UnplannedMoves counts how often a failure made this node take over or give up the role, since the director
	// process started.
	UnplannedMoves uint64 `json:"unplanned_moves,omitempty"`
	// Flapping is set if three of these moves happened within the last ten minutes.
	Flapping bool `json:"flapping,omitempty"`

	// Priority is the effective priority that the speaker uses. BasePriority is the configured one, and
	// PriorityReason explains the difference.
	Priority       uint8  `json:"priority"`
	BasePriority   uint8  `json:"base_priority"`
	PriorityReason string `json:"priority_reason,omitempty"`
	// Trackers are the conditions that the virtual router depends on.
	Trackers []TrackerStatus `json:"trackers,omitempty"`
	// Notified is absent before the first notification.
	Notified  *NotifyStatus     `json:"notified,omitempty"`
	Interval  Milliseconds      `json:"interval_ms"`               // the time between two adverts
	Source    string            `json:"source,omitempty"`          // the source address of this node's adverts
	Master    string            `json:"master,omitempty"`          // address of the master, empty if unknown
	Peer      *PeerStatus       `json:"peer,omitempty"`            // absent if no advert was ever received
	Sent      uint64            `json:"adverts_sent"`              // adverts that were sent
	Received  uint64            `json:"adverts_received"`          // valid adverts of other nodes
	Dropped   map[string]uint64 `json:"packets_dropped,omitempty"` // the number of dropped packets, by reason
	Lateness  Milliseconds      `json:"latest_lateness_ms"`        // how late the last timer was handled
	MaxLate   Milliseconds      `json:"max_lateness_ms"`           // the greatest delay in handling a timer
	Addresses []AddressStatus   `json:"addresses"`                 // the VIPs
	// Moved is the state of the addresses that a cloud moves. It is absent if the router has none.
	Moved *MovedStatus `json:"moved,omitempty"`
	Units []UnitStatus `json:"units,omitempty"` // the systemd units that run only on the master
	// VirtualMAC is absent for a router that uses the interface's own MAC address.
	VirtualMAC *VirtualMAC `json:"virtual_mac,omitempty"`
	Problem    string      `json:"problem,omitempty"` // what is wrong with the virtual router, if anything
}

// UnitStatus is the state of a systemd unit.
type UnitStatus struct {
	Name string `json:"name"` // as in "wg-quick@wg0.service"
	// State is what systemd reports now, such as "active" or "inactive". It is absent if unknown.
	State string `json:"state,omitempty"`
}

// MovedStatus is the state of the addresses that a cloud moves to the master.
type MovedStatus struct {
	Addresses []string `json:"addresses"` // the addresses that the cloud moves
	// Here is true if, as far as is known, the cloud routes the addresses to this node. Since is when this node took
	// them.
	Here  bool      `json:"here"`
	Since time.Time `json:"since,omitzero"`
	// Problem is the reason why the last program run failed. Again is the time of the next run, if one is planned.
	Problem string    `json:"problem,omitempty"`
	Again   time.Time `json:"again,omitzero"`
}

// VirtualMAC is the interface with the virtual MAC address of a virtual router.
type VirtualMAC struct {
	Interface string `json:"interface"`     // the name of the interface
	MAC       string `json:"mac,omitempty"` // absent if the interface does not exist
	// Up is true if the interface receives packets and answers them. It is absent if unknown.
	Up    *bool  `json:"up,omitempty"`
	Error string `json:"error,omitempty"` // the reason if it could not be set up
}

// PeerStatus is the last advert from another node.
type PeerStatus struct {
	Address  string       `json:"address"`     // the sender
	Priority uint8        `json:"priority"`    // as advertised
	Interval Milliseconds `json:"interval_ms"` // the time between two adverts, as advertised
	Age      Milliseconds `json:"age_ms"`      // time since the advert was received
	// Checksum is the checksum method that the peer uses, rfc5798 or rfc9568. It is absent for IPv6 and version 2,
	// which have only one method.
	Checksum string `json:"checksum,omitempty"`
	// Ahead is how far the peer's clock is ahead of this node's clock, according to a signed advert. It is negative if
	// the peer's clock is behind. It is absent if the peer runs haldir, because clocks do not matter then.
	Ahead Milliseconds `json:"ahead_ms,omitempty"`
}

// AddressStatus is one of a router's VIPs.
type AddressStatus struct {
	Address   string `json:"address"`   // with prefix length
	Interface string `json:"interface"` // the interface that has the VIP on the master
	// Present is whether the kernel has the VIP. It is absent if unknown.
	Present *bool `json:"present,omitempty"`
	// Ours is false if another program added the VIP.
	Ours bool `json:"ours"`
	// Extra is set for a VIP that moves with the virtual router without being advertised.
	Extra bool `json:"extra,omitempty"`
	// PutBack is how often haldir restored the VIP within the last minute, after another program had removed
	// it.
	PutBack int `json:"put_back,omitempty"`
	// Announced is when the last gratuitous ARP packet was sent. Zero means never.
	Announced time.Time `json:"announced,omitzero"`
	// Announcements counts the frames that have announced the VIP since this node began to hold it.
	Announcements uint64 `json:"announcements"`
	// ClaimedBy is the MAC address of the last other host that claimed the VIP by ARP, if any did since
	// the director process started.
	ClaimedBy string        `json:"claimed_by,omitempty"`
	Claimed   *Milliseconds `json:"claimed_ms_ago,omitempty"` // time since the last claim by another host
	Error     string        `json:"error,omitempty"`          // the reason if the VIP could not be added or announced
}

// ServiceStatus is one configured listener of a service, and its state in the kernel.
type ServiceStatus struct {
	Name      string          `json:"name"`      // the name of the service
	Router    string          `json:"router"`    // the virtual router or the [[anycast]] block of its VIP
	Listen    string          `json:"listen"`    // the address and port, or the firewall mark
	Protocol  string          `json:"protocol"`  // tcp, udp or sctp
	Forward   forwarding.Mode `json:"forward"`   // dr, tun, nat or snat
	Scheduler string          `json:"scheduler"` // the scheduler of IPVS
	// Loaded is whether the kernel has the service. It is absent if unknown.
	Loaded *bool        `json:"loaded,omitempty"`
	Stats  *Stats       `json:"stats,omitempty"` // absent if the kernel does not have the service
	Pool   PoolStatus   `json:"pool"`            // whether enough real servers are up
	Real   []RealStatus `json:"real"`            // the real servers
	// Traffic is what clients got from the service. It is absent if nothing is known, as on a backup.
	Traffic *TrafficStatus `json:"traffic,omitempty"`
	// Sorry is the server that gets new connections while the quorum is lost. It is not checked.
	Sorry *RealStatus `json:"sorry,omitempty"`
	// Leaving lists the servers that are no longer configured, but still have connections.
	Leaving []LeavingStatus `json:"leaving,omitempty"`
	Error   string          `json:"error,omitempty"` // the reason if the kernel does not have the service as configured
	// Notified is the last notification about the quorum. It is absent before the first one.
	Notified *NotifyStatus `json:"notified,omitempty"`
}

// TrafficStatus is what clients got from a service or a real server, according to the kernel.
type TrafficStatus struct {
	// Completed is how long ago a TCP connection completed, or an answer to a datagram returned through NAT. It is absent
	// if none has since this node became master.
	Completed *Milliseconds `json:"completed_ms_ago,omitempty"`
	// Failed counts the attempts of clients that have failed since then. It is absent until they are enough for an alarm.
	Failed int    `json:"failed,omitempty"`
	Remedy string `json:"remedy,omitempty"` // the next step and the likely cause, if attempts fail
	// Full is set for a service whose real servers have all reached their upper limit.
	Full bool `json:"full,omitempty"`
}

// Fails reports whether the attempts of clients fail. The receiver may be nil.
func (t *TrafficStatus) Fails() bool { return t != nil && t.Failed > 0 }

// PoolStatus is the state of the pool of a service.
type PoolStatus struct {
	// State is "ok", "below quorum", "sorry" (below quorum, and the sorry server serves), "panic" (so few servers are
	// up that failing ones stay in the pool), "unreached" (no server answers at the VIP), or "undecided"
	// (too few servers have been checked yet).
	State  PoolState `json:"state"`
	Quorum uint32    `json:"quorum"` // the total weight that must be up
	// Up is the total weight of the real servers that are up. All is the total weight including servers that are down,
	// but not servers that an operator removed.
	Up  float64 `json:"up_weight"`
	All float64 `json:"all_weight"`
}

// RemovedStatus is a service that is no longer configured, but still has connections.
type RemovedStatus struct {
	Service string          `json:"service"` // its key in the IPVS table
	Leaving []LeavingStatus `json:"leaving"` // its servers that still have connections
}

// LeavingStatus is a server that is no longer configured, but still has connections.
type LeavingStatus struct {
	Address  netip.AddrPort `json:"address"`              // address and port of the server
	Active   uint32         `json:"active_connections"`   // active connections
	Inactive uint32         `json:"inactive_connections"` // inactive connections
	Since    time.Time      `json:"since"`                // when it was removed from the config
	// Until is when its remaining connections are cut.
	Until time.Time `json:"until"`
}

// RealStatus is one real server of a service.
type RealStatus struct {
	Name    string         `json:"name,omitempty"` // its name in the config, if it has one
	Address netip.AddrPort `json:"address"`        // address and port
	// Health is up, down, unknown, or unchecked (no check is configured).
	Health Health `json:"health"`
	// Stale is set if the last check is older than it should be.
	Stale bool `json:"stale,omitempty"`
	// HealthSince is when the health last changed.
	HealthSince time.Time `json:"health_since,omitzero"`
	// Checked is how long ago the last check ended. It is absent before the first one.
	Checked *Milliseconds `json:"checked_ms_ago,omitempty"`
	// Reason is the last result, such as "connection refused".
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"` // more about the last result
	// Problem is the entry of the status's problems that says that the server is down, if there is one.
	Problem string `json:"problem,omitempty"`
	// Warning is set if the last check could not be made, or passed but needs attention. Reason gives the cause.
	Warning bool `json:"warning,omitempty"`
	// Checks are the checks that determine the health.
	Checks []CheckStatus `json:"checks,omitempty"`
	// Traffic is what clients got from this server. It is absent if nothing is known.
	Traffic *TrafficStatus `json:"traffic,omitempty"`
	// Configured is the configured weight.
	Configured uint32 `json:"configured_weight"`
	// Weight is the weight in the kernel. It is absent if the kernel does not have the server.
	Weight *uint32 `json:"weight,omitempty"`
	// DrainsUntil is when a failed server loses its connections, unless it recovers. It is present only while the
	// kernel has the server for that purpose.
	DrainsUntil time.Time `json:"drains_until,omitzero"`
	// Overrides are the overrides of operators for this server.
	Overrides []Override `json:"overrides,omitempty"`
	// Notified is the last notification about this server. It is absent before the first one.
	Notified *NotifyStatus `json:"notified,omitempty"`
	// Rising is the weight that the server reaches at the end of its slow start, if one is in progress. With
	// slow_start, the weights in the kernel are multiples of the configured ones.
	Rising   uint32 `json:"rising_to_weight,omitempty"`
	Active   uint32 `json:"active_connections"`   // active connections
	Inactive uint32 `json:"inactive_connections"` // inactive connections
	Stats    *Stats `json:"stats,omitempty"`      // absent if the kernel does not have the server
	Error    string `json:"error,omitempty"`      // the reason if the kernel does not have the server as configured
}

// TakenOut returns "drain" or "disable" if an operator has ordered that for the server, and otherwise an empty string.
func (r RealStatus) TakenOut() string {
	o, _ := slicesx.Find(r.Overrides, func(o Override) bool { return o.What != OverrideWeight })
	return o.What
}

// Stats are the kernel's counters since the entry was added, and its estimates of the present rates.
type Stats struct {
	Connections uint64 `json:"connections"` // new connections
	InPackets   uint64 `json:"in_packets"`  // packets from clients
	OutPackets  uint64 `json:"out_packets"` // packets to clients, with NAT only
	InBytes     uint64 `json:"in_bytes"`    // octets from clients
	OutBytes    uint64 `json:"out_bytes"`   // octets to clients, with NAT only

	ConnectionRate uint64 `json:"connections_per_second"` // new connections per second
	InPacketRate   uint64 `json:"in_packets_per_second"`  // packets per second from clients
	OutPacketRate  uint64 `json:"out_packets_per_second"` // packets per second to clients, with NAT only
	InByteRate     uint64 `json:"in_bytes_per_second"`    // octets per second from clients
	OutByteRate    uint64 `json:"out_bytes_per_second"`   // octets per second to clients, with NAT only
}

// DriftStatus describes the last time that another program changed haldir's part of the IPVS table. haldir
// has undone the changes.
type DriftStatus struct {
	Age   Milliseconds `json:"ms_ago"` // time since the last change
	Times int          `json:"times"`  // how often that happened since the director process started
	// Repairs lists the first few operations that undid the changes. Operations is the total number of such operations.
	Repairs    []string `json:"repairs"`
	Operations int      `json:"operations"`
}

// InterfaceStatus reports which received VRRP packets were dropped on one interface, for one address family.
type InterfaceStatus struct {
	Interface string `json:"interface"` // the name of the interface
	Family    string `json:"family"`    // IPv4 or IPv6
	// Dropped counts, by reason, the packets that failed a receive check, whatever their VRID. For each VRID that is
	// not configured, only one packet per minute is examined.
	Dropped map[string]uint64 `json:"packets_dropped,omitempty"`
	// Strangers are recent senders with a VRID that is not configured.
	Strangers []StrangerStatus `json:"strangers,omitempty"`
}

// StrangerStatus is the last packet that was examined for a VRID that is not configured.
type StrangerStatus struct {
	VRID    uint8        `json:"vrid"`    // 0 if the packet is too short to have one
	Address string       `json:"address"` // the sender
	Age     Milliseconds `json:"age_ms"`  // time since the packet was received
}

// SplitBrain describes a second master.
type SplitBrain struct {
	Since time.Time `json:"since"` // when the second master was noticed
	// With identifies the second master: the source address of its adverts, or the MAC address that answers ARP
	// requests for a VIP.
	With string `json:"with"`
	// Evidence is what revealed the second master: "adverts", "arp" or "beacons".
	Evidence string `json:"evidence"`
	// Seen is how old the newest evidence is.
	Seen Milliseconds `json:"seen_ms_ago"`
}

// LatenessStatus is a histogram of how late adverts were sent.
type LatenessStatus struct {
	Count uint64       `json:"count"`   // adverts that were sent
	Sum   Milliseconds `json:"sum_ms"`  // the sum of all delays
	Max   Milliseconds `json:"max_ms"`  // the greatest delay
	Last  Milliseconds `json:"last_ms"` // the delay of the last advert
	// Buckets are cumulative, in the order of their bounds.
	Buckets []LatenessBucket `json:"buckets"`
}

// LatenessBucket counts the adverts that were no later than its bound.
type LatenessBucket struct {
	Bound Milliseconds `json:"bound_ms"` // the greatest delay in this bucket
	Count uint64       `json:"count"`    // adverts in this bucket and in those before it
}

// ConnectionTableStatus is the load of the hash table in which the kernel finds the connections of IPVS.
type ConnectionTableStatus struct {
	// Entries counts the connections in any state and the persistence templates of all real servers in the IPVS table.
	// A backup without services does not count the connections that it has learned.
	Entries uint64 `json:"entries"`
	Buckets uint32 `json:"buckets"` // the size of the hash table
}

// ConntrackStatus is the load of the table in which the kernel tracks connections for the firewall. It is read every
// four seconds.
type ConntrackStatus struct {
	Entries int `json:"entries"` // nf_conntrack_count
	Limit   int `json:"limit"`   // nf_conntrack_max
}

// SyncStatus is the state of the connection sync.
type SyncStatus struct {
	Interface string `json:"interface"` // the interface that sends and receives
	ID        uint8  `json:"id"`        // the sync ID, equal on both nodes
	// Sends and Listens show whether the kernel's sending and receiving sync daemons run as configured. They are absent
	// if unknown.
	Sends   *bool `json:"sends,omitempty"`
	Listens *bool `json:"listens,omitempty"`
	// Connections counts the connections in the kernel's table. It is absent if unknown.
	Connections *SyncConnections `json:"connections,omitempty"`
	// Others are the counts that other nodes reported lately.
	Others []SyncOther `json:"others,omitempty"`
	// Missing lists the nodes that have learned no connection, although this master has lasting ones.
	Missing []string `json:"missing,omitempty"`
	// Backlog is what waits to be sent or read. It is absent if unknown. The kernel does not report how many
	// messages were sent and received.
	Backlog *SyncBacklog `json:"backlog,omitempty"`
	Error   string       `json:"error,omitempty"` // the reason if the daemons do not run as configured
}

// SyncBacklog shows how many bytes wait in the sockets of the kernel's sync daemons. It also counts the received
// messages that were lost to a full buffer since the daemons started. The connections in a lost message are learned
// when they are sent again.
type SyncBacklog struct {
	Unsent uint64 `json:"unsent_bytes"`  // bytes that wait to be sent
	Unread uint64 `json:"unread_bytes"`  // bytes that wait to be read
	Lost   uint64 `json:"lost_messages"` // messages that were lost
}

// SyncConnections counts connections by origin.
type SyncConnections struct {
	Own     int `json:"own"`     // handled by this node
	Learned int `json:"learned"` // received from another node
	// More is set if the count ended early because the table is large.
	More bool `json:"more,omitempty"`
}

// SyncOther holds the connection counts of another node. The sync is complete if that node has learned as many
// connections as this node handles itself. Connections from the last few seconds and connections that are not yet
// established are an exception.
type SyncOther struct {
	Node string       `json:"node"`   // the name of the other node
	Age  Milliseconds `json:"age_ms"` // time since the other node counted
	SyncConnections
}

// TrackerStatus is the state of one tracker of a virtual router.
type TrackerStatus struct {
	Name  string `json:"name"`  // names what is tracked, as in "tcp 127.0.0.1:80"
	State Health `json:"state"` // up, down, unknown
	// Target identifies the check, and changes with its options. It is absent for trackers without checks.
	Target string `json:"target,omitempty"`
	// Since is when the state last changed. It is absent if unknown.
	Since time.Time `json:"since,omitzero"`
	// Checked is how long ago the last check ended. It is absent before the first one, and for trackers without
	// checks, such as interfaces and services.
	Checked *Milliseconds `json:"checked_ms_ago,omitempty"`
	// Stale is set if the last check is older than it should be.
	Stale bool `json:"stale,omitempty"`
	// Reason and Detail describe the result of the last check.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Warning is set if the last check could not be made.
	Warning bool `json:"warning,omitempty"`
	// Weight is the configured weight, or 0 without one.
	Weight int `json:"weight,omitempty"`
	// Effect is the current effect of the tracker: "not eligible", "withdrawn", "last resort", a priority change such
	// as "-60", or empty. "last resort" means that the node serves only if no better node can.
	Effect string `json:"effect,omitempty"`
	// NeverUp is set if the tracker is down and was never up on this node since it was configured.
	NeverUp bool `json:"never_up,omitempty"`
	// Leader is set if the tracker is meant to be up on one node only.
	Leader bool `json:"leader,omitempty"`
	// Follows is set if the tracker is down only because this node is not the leader. That is no problem.
	Follows bool `json:"follows,omitempty"`
	// CausedBy names the tracker that shows the same dead proxy, if this one has nothing to add. The text leaves it out.
	CausedBy string `json:"caused_by,omitempty"`
}

// FollowsLeader reports whether one of the trackers of a virtual router has leader = true.
func FollowsLeader(trackers []TrackerStatus) bool {
	return slices.ContainsFunc(trackers, func(t TrackerStatus) bool { return t.Leader })
}

// NotifyStatus is the last notification about a virtual router, group, service or real server, and its result.
type NotifyStatus struct {
	State string    `json:"state"` // the state that was reported
	At    time.Time `json:"at"`    // when the notification began
	// Took is absent while the notification is running.
	Took    *Milliseconds `json:"took_ms,omitempty"`
	Problem string        `json:"problem,omitempty"` // why it failed, if it did
	// Again is the time of the next attempt, if there is one.
	Again time.Time `json:"again,omitzero"`
}

// GroupStatus is one sync group.
type GroupStatus struct {
	Name    string   `json:"name"`    // the name of the group
	Members []string `json:"members"` // the names of its virtual routers
	// Notified is absent before the first notification.
	Notified *NotifyStatus `json:"notified,omitempty"`
}

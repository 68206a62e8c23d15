package ipvsctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// SyncRole is the role of a synchronization daemon, numbered as in the kernel.
type SyncRole uint8

// The roles. A network namespace has at most one daemon of each role, and may have both.
const (
	SyncMaster SyncRole = 1 // sends the connections of this node
	SyncBackup SyncRole = 2 // receives the connections of other nodes
)

// String returns "master", "backup", or "role N".
func (r SyncRole) String() string {
	switch r {
	case SyncMaster:
		return "master"
	case SyncBackup:
		return "backup"
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// The kernel's defaults for fields of a SyncDaemon that are zero.
const (
	DefaultSyncPort = 8848
	DefaultSyncTTL  = 1
)

// DefaultSyncGroup is the default multicast group.
var DefaultSyncGroup = netip.AddrFrom4([4]byte{224, 0, 0, 81})

// SyncDaemon describes one of the kernel's two sync daemons, which send IPVS connection entries to other nodes and
// receive theirs.
type SyncDaemon struct {
	Role      SyncRole   `json:"role"`
	Interface string     `json:"interface"` // carries the sync messages; must have an address
	ID        uint8      `json:"id"`        // a daemon ignores messages with a different ID
	Group     netip.Addr `json:"group"`     // default: DefaultSyncGroup
	Port      uint16     `json:"port"`      // UDP port; default: DefaultSyncPort
	TTL       uint8      `json:"ttl"`       // default: DefaultSyncTTL
	// MaxLen is the maximum length of a message in bytes. Zero means as much as the MTU of the interface allows. If
	// MaxLen is zero in the desired daemon, the method Same ignores it.
	MaxLen uint16 `json:"max_len,omitempty"`
}

// Canonical returns the daemon with all defaults filled in.
func (d SyncDaemon) Canonical() SyncDaemon {
	d.Group = cmp.Or(d.Group, DefaultSyncGroup).Unmap()
	d.Port = cmp.Or(d.Port, DefaultSyncPort)
	d.TTL = cmp.Or(d.TTL, DefaultSyncTTL)
	return d
}

// Same reports whether a running daemon d already matches the desired one.
func (d SyncDaemon) Same(desired SyncDaemon) bool {
	d = d.Canonical()
	desired = desired.Canonical()
	if desired.MaxLen == 0 {
		d.MaxLen = 0
	}
	return d == desired
}

// String returns e.g. "the master sync daemon on eth1 with id 51".
func (d SyncDaemon) String() string {
	return fmt.Sprintf("the %v sync daemon on %s with id %d", d.Role, d.Interface, d.ID)
}

// ErrNoDaemon means that no sync daemon with this role is running.
var ErrNoDaemon = errors.New("no such sync daemon")

// SyncHandle controls the connection synchronization of one network namespace. It is safe for concurrent use.
type SyncHandle interface {
	// SyncDaemons returns the running daemons, sorted by role.
	SyncDaemons(ctx context.Context) ([]SyncDaemon, error)
	// StartSync starts a daemon. It fails with ErrExist if one with that role is running.
	StartSync(ctx context.Context, d SyncDaemon) error
	// StopSync stops the daemon with the role of d. It fails with ErrNoDaemon if there is none.
	StopSync(ctx context.Context, d SyncDaemon) error
}

// SyncResult is the result of ReconcileSync.
type SyncResult struct {
	Changes []string     // the successful changes, in order
	Failed  []error      // the failed changes
	Live    []SyncDaemon // the running daemons after the last change
}

// ReconcileSync starts and stops daemons until the desired ones are running. It never restarts a daemon that already
// matches, and never stops one for which the function owned returns false. If such a foreign daemon prevents the start
// of a desired one, the result lists a failure. ReconcileSync returns an error only if the daemons cannot be read.
func ReconcileSync(
	ctx context.Context, h SyncHandle, desired []SyncDaemon, owned func(SyncDaemon) bool,
) (SyncResult, error) {
	var result SyncResult
	live, err := h.SyncDaemons(ctx)
	if err != nil {
		return result, fmt.Errorf("reading the sync daemons: %w", err)
	}

	// try records the outcome of a change, and reports whether it has succeeded.
	try := func(verb string, d SyncDaemon, act func(context.Context, SyncDaemon) error) bool {
		if err := act(ctx, d); err != nil {
			result.Failed = append(result.Failed, fmt.Errorf("%s %v: %w", verb, d, err))
			return false
		}
		result.Changes = append(result.Changes, fmt.Sprintf("%s %v", verb, d))
		return true
	}
	for _, role := range []SyncRole{SyncMaster, SyncBackup} {
		hasRole := func(d SyncDaemon) bool { return d.Role == role }
		running, isRunning := slicesx.Find(live, hasRole)
		wanted, isWanted := slicesx.Find(desired, hasRole)
		if isRunning {
			if isWanted && running.Same(wanted) {
				continue
			}
			if !owned(running) {
				if isWanted {
					result.Failed = append(result.Failed, foreignDaemonError(wanted, running))
				}
				continue
			}
			stopped := try("stopping", running, h.StopSync)
			if !stopped {
				continue
			}
		}
		if isWanted {
			try("starting", wanted, h.StartSync)
		}
	}

	if len(result.Changes) > 0 {
		if live, err = h.SyncDaemons(ctx); err != nil {
			return result, fmt.Errorf("reading the sync daemons back: %w", err)
		}
	}
	result.Live = live
	return result, nil
}

// foreignDaemonError explains that the wanted daemon cannot start, because a foreign one with its role is running.
func foreignDaemonError(wanted, foreign SyncDaemon) error {
	return fmt.Errorf("starting %v: another program has started %v%s",
		wanted, foreign, phrase.Remedyf("ipvsadm --stop-daemon %v", foreign.Role))
}

// SyncSetting is a kernel parameter in net/ipv4/vs for the synchronization of connections.
type SyncSetting struct{ Name, Value string }

// SyncSettings returns the sysctls for connection sync. The kernel resends an active connection after refresh, and
// repeats the message up to retries times in between. queue limits the number of messages waiting to be sent; zero
// keeps the kernel's default.
func SyncSettings(refresh time.Duration, retries uint8, queue uint32) []SyncSetting {
	refreshSeconds := int(refresh / time.Second)
	settings := []SyncSetting{
		{"sync_version", "1"},
		// Synchronize by time, not by the number of packets: the kernel then sends each connection as soon as it is
		// established, and sends quiet connections as often as busy ones.
		{"sync_threshold", "0 0"},
		{"sync_refresh_period", strconv.Itoa(refreshSeconds)},
		{"sync_retries", strconv.Itoa(int(retries))},
		// Send all connections of persistent services, not only their templates.
		{"sync_persist_mode", "0"},
		// The backup daemon also runs on the master. With 1, IPVS would forward nothing there.
		{"backup_only", "0"},
	}
	if queue != 0 {
		limit := strconv.FormatUint(uint64(queue), 10)
		settings = append(settings, SyncSetting{Name: "sync_qlen_max", Value: limit})
	}
	return settings
}

// SyncBacklog is the amount of data in the sockets of the synchronization daemons.
type SyncBacklog struct {
	Sockets int // number of sockets
	// Unsent counts the bytes that wait to be sent. Unread counts the bytes that the backup daemon has not read yet.
	Unsent, Unread uint64
	// Lost counts the messages that were dropped because the socket was full. The count starts with the daemon.
	Lost uint64
}

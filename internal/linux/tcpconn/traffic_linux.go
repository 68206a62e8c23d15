package tcpconn

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// busyPause is how long Traffic stops watching for short connections if the host closes too many sockets, because
// watching costs the kernel time for each one.
const busyPause = time.Minute

// Traffic samples the connections of this host's servers. The zero value is ready to use.
type Traffic struct {
	closings  *nldump.Closings // nil unless we're watching
	nextWatch time.Time
}

// Each visits the connections that clients have to some addresses, including short ones since the last call, and those
// that the servers on some ports have opened or are opening. It keeps no socket in memory.
func (t *Traffic) Each(ctx context.Context, addresses []netip.Addr, servers []uint16, visit func(Connection)) error {
	owners, err := Owners(ctx)
	if err != nil {
		return err
	}
	// A server's connections share its cgroup, but not always its user. If SSH is in there too, so is every other program.
	const sshPort = 22
	listens, isServer, isShared := make(map[uint16]bool), make(map[uint64]bool), map[uint64]bool{0: true}
	for l, owner := range owners {
		listens[l.Port] = true
		isServer[owner.Cgroup] = isServer[owner.Cgroup] || slices.Contains(servers, l.Port)
		isShared[owner.Cgroup] = isShared[owner.Cgroup] || l.Port == sshPort
	}

	examine := func(s nldump.Socket) (none struct{}, keep bool) {
		port := s.Local.Port()
		ofClient := listens[port] && port != sshPort && s.Received && slices.Contains(addresses, s.Local.Addr())
		ofServer := !listens[port] && isServer[s.Owner.Cgroup] && !isShared[s.Owner.Cgroup]
		if ofClient || ofServer {
			visit(Connection{Local: s.Local, Remote: s.Remote})
		}
		return none, false
	}
	for _, s := range t.Stop() {
		examine(s)
	}
	if !time.Now().Before(t.nextWatch) {
		t.closings, _ = nldump.QueueClosings() // without it, we still see the open connections
	}
	_, err = nldump.TCPActivity(ctx, nldump.Connected, examine)
	return describeListing(err)
}

// Stop stops watching for short connections until Each is called again, and returns the sockets that have closed.
func (t *Traffic) Stop() []nldump.Socket {
	if t.closings == nil {
		return nil
	}
	closed, busy := t.closings.End()
	t.closings = nil
	if busy {
		t.nextWatch = time.Now().Add(busyPause)
	}
	return closed
}

package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/lab/freeze"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// EveryRole lists the processes of a node, the supervisor first.
var EveryRole = []supervisor.Role{supervisor.Supervisor, supervisor.Director, supervisor.Speaker, supervisor.Checker}

// Kill sends SIGKILL to one of the node's processes and returns its PID.
func (n *Node) Kill(role supervisor.Role) (int, error) {
	return n.signal(role, syscall.SIGKILL)
}

// Pause stops one of the node's processes with SIGSTOP; Resume continues it.
func (n *Node) Pause(role supervisor.Role) (int, error) { return n.signal(role, syscall.SIGSTOP) }

// Resume ends Pause.
func (n *Node) Resume(role supervisor.Role) (int, error) { return n.signal(role, syscall.SIGCONT) }

func (n *Node) signal(role supervisor.Role, sig syscall.Signal) (int, error) {
	processes, err := n.Processes()
	if err != nil {
		return 0, err
	}
	pid, ok := processes[role]
	if !ok {
		return 0, fmt.Errorf("the %s of %s: %w", role, n.Name, ErrNotRunning)
	}
	if err := syscall.Kill(pid, sig); err != nil {
		return pid, fmt.Errorf("sending %s to the %s of %s: %w", sig, role, n.Name, err)
	}
	return pid, nil
}

// freeze simulates a pause of the machine, in which haldir does not run and no packet passes. On a busy host, it can
// last longer than asked, so it returns the real length.
func (n *Node) freeze(ctx context.Context, length time.Duration) (lasted time.Duration, err error) {
	err = n.withDaemon(func(port freeze.Port, pids []int) error {
		began := time.Now()
		defer func() { lasted = time.Since(began) }()
		return errors.Join(freeze.Begin(port, pids), syncx.Sleep(ctx, length-time.Since(began)), freeze.End(port, pids))
	})
	return lasted, err
}

// BeginFreeze pauses the machine until EndFreeze: haldir does not run and no packet passes.
func (n *Node) BeginFreeze() error { return n.withDaemon(freeze.Begin) }

// EndFreeze ends BeginFreeze.
func (n *Node) EndFreeze() error { return n.withDaemon(freeze.End) }

// withDaemon calls step, which is freeze.Begin or freeze.End, with the node and the PIDs of its haldir processes.
func (n *Node) withDaemon(step func(freeze.Port, []int) error) error {
	processes, err := n.Processes()
	return errors.Join(err, step(n, slices.Collect(maps.Values(processes))))
}

// Crash simulates the crash of the machine: it kills all processes and cuts the cable. The kernel keeps
// its state until Reboot.
func (n *Node) Crash() error { return errors.Join(n.Cut(), n.KillAll()) }

// Reboot starts a crashed director again. Unlike after a real reboot, its kernel still has its old state, so Reboot
// restores the cable only after haldir has removed the VIPs.
func (n *Node) Reboot(ctx context.Context) error {
	if err := n.StartDirector(); err != nil {
		return err
	}
	err := Await(ctx, n.Name+" to give up the address it had", func(context.Context) error {
		present, err := n.Addresses("")
		if err != nil {
			return err
		}
		for _, vip := range n.cluster.Spec.VIPs() {
			if slices.Contains(present, vip) {
				return fmt.Errorf("it still has %s", vip)
			}
		}
		return nil
	})
	return errors.Join(err, n.Do(n.forgetSockets), n.Restore(), n.ForgetNeighbours())
}

// forgetSockets closes the sockets that killed servers have left on the VIPs, as a real reboot does. Such a socket
// would swallow the segments of a client that uses the same port again.
func (n *Node) forgetSockets() error {
	sockets, err := tcpconn.Stranded(n.cluster.Spec.VIPs())
	if err != nil {
		return err
	}
	err = tcpconn.Reset(sockets)
	if errors.Is(err, tcpconn.ErrCannotReset) { // they time out instead
		return nil
	}
	return err
}

// ForgetNeighbours removes the neighbors that the node's kernel has not resolved, as a real reboot does. If the kernel
// asked for one while the cable was cut, it would hold back packets for up to a second, until it asks again.
func (n *Node) ForgetNeighbours() error {
	neighbours, err := nldump.Whole(context.Background(), func() ([]netlink.Neigh, error) {
		return n.NS.Links.NeighList(0, netlink.FAMILY_ALL)
	})
	if err != nil {
		return fmt.Errorf("listing the neighbours of %s: %w", n.Name, err)
	}
	for _, neighbour := range neighbours {
		if neighbour.State != netlink.NUD_INCOMPLETE {
			continue
		}
		if err := n.NS.Links.NeighDel(&neighbour); err != nil && !errors.Is(err, syscall.ENOENT) {
			return fmt.Errorf("removing neighbour %s of %s: %w", neighbour.IP, n.Name, err)
		}
	}
	return nil
}

// Cut cuts the node's cable: both ends lose carrier. Restore ends it.
func (n *Node) Cut() error {
	return n.changeSwitchPort((*netlink.Handle).LinkSetDown)
}

// Silence removes the node's port from the switch: no packet passes, but both ends keep their carrier.
// Restore ends it.
func (n *Node) Silence() error {
	return n.changeSwitchPort((*netlink.Handle).LinkSetNoMaster)
}

// Restore ends Cut, Silence and Partition for the node's port.
func (n *Node) Restore() error {
	return n.changeSwitchPort(func(links *netlink.Handle, link netlink.Link) error {
		return errors.Join(
			Enslave(n.cluster.Node(Switch).NS, n.Name),
			setIsolated(links, link, false),
			links.LinkSetUp(link),
		)
	})
}

// changeSwitchPort changes the switch's end of the node's cable.
func (n *Node) changeSwitchPort(change func(*netlink.Handle, netlink.Link) error) error {
	if n.Kind == KindSwitch || n.Kind == KindClient {
		return fmt.Errorf("%s has no port at the switch", n.Name)
	}
	ns := n.cluster.Node(Switch).NS
	return ns.Change("changing the switch port of", n.Name, func(link netlink.Link) error {
		return change(ns.Links, link)
	})
}

func setIsolated(links *netlink.Handle, link netlink.Link, on bool) error {
	err := links.LinkSetIsolated(link, on)
	if errors.Is(err, syscall.EOPNOTSUPP) { // Silence has removed this port from the switch
		return nil
	}
	return err
}

// Partition blocks packets between the directors, but not to other nodes. Heal ends it.
func (c *Cluster) Partition() error { return c.isolateDirectors(true) }

// Heal ends Partition.
func (c *Cluster) Heal() error { return c.isolateDirectors(false) }

func (c *Cluster) isolateDirectors(on bool) error {
	// The switch does not forward between isolated ports.
	change := func(links *netlink.Handle, link netlink.Link) error {
		return setIsolated(links, link, on)
	}
	var errs []error
	for _, n := range c.Nodes(KindDirector) {
		errs = append(errs, n.changeSwitchPort(change))
	}
	return errors.Join(errs...)
}

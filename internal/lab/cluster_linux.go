package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Options configures a lab in addition to its Spec.
type Options struct {
	// Haldir is the binary under test. The default is the running program.
	Haldir string
	Log    *slog.Logger
}

// Cluster is a lab. Its methods are not safe for concurrent use, unless documented otherwise.
type Cluster struct {
	Spec Spec
	// ConfigPath is the path of the config that the nodes share.
	ConfigPath string

	options Options
	lease   *lease       // nil after Close
	order   []*Node      // all nodes, in the order of their creation
	clients []*ClientRun // the started clients, which Close stops
}

// New builds a lab: namespaces, links, addresses and the config. It starts no process. Close removes everything.
func New(spec Spec, options Options) (*Cluster, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if options.Haldir == "" {
		var err error
		if options.Haldir, err = os.Executable(); err != nil {
			return nil, fmt.Errorf("finding the running program: %w", err)
		}
	}
	options.Log = cmp.Or(options.Log, slog.New(slog.DiscardHandler))

	swept, err := Sweep()
	if err != nil {
		options.Log.Warn("removing the leftovers of earlier labs", "error", err)
	}
	for _, id := range swept {
		options.Log.Info("removed the leftovers of a killed lab", "lab", id)
	}

	lease, err := takeLease()
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		Spec:       spec,
		options:    options,
		lease:      lease,
		ConfigPath: filepath.Join(lease.dir, "haldir.toml"),
	}
	if err := c.build(); err != nil {
		return nil, errors.Join(fmt.Errorf("building the lab: %w", err), c.Close())
	}
	return c, nil
}

// Dir returns the lab's directory, which contains the config, and each node's run directory and logs. Close removes the
// directory.
func (c *Cluster) Dir() string { return c.lease.dir }

// Node returns the node with this name; it panics if there is none.
func (c *Cluster) Node(name string) *Node {
	i := slices.IndexFunc(c.order, func(n *Node) bool { return n.Name == name })
	if i < 0 {
		panic("lab: no node " + name)
	}
	return c.order[i]
}

// Nodes returns the nodes of a kind, in order.
func (c *Cluster) Nodes(kind Kind) []*Node {
	return slicesx.Filter(c.order, func(n *Node) bool { return n.Kind == kind })
}

// Start starts the servers and the directors. It does not wait for an election.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.StartServers(ctx); err != nil {
		return err
	}
	return c.startDirectors()
}

func (c *Cluster) startDirectors() error {
	for _, n := range c.Nodes(KindDirector) {
		if err := n.StartDirector(); err != nil {
			return err
		}
	}
	return nil
}

// StartServers starts the responders and sets up the real servers. With ForwardNone the responders run on the
// directors.
func (c *Cluster) StartServers(ctx context.Context) error {
	for _, n := range c.Servers() {
		if err := n.StartResponder(ctx); err != nil {
			return err
		}
		needsSetup := c.Spec.serves(n.Kind) && c.Spec.Lab.Forward != ForwardSNAT
		if !needsSetup {
			continue
		}
		if err := n.ApplyRealServer(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Servers are the nodes that answer the client.
func (c *Cluster) Servers() []*Node {
	if c.Spec.Lab.Forward == ForwardNone {
		return c.Nodes(KindDirector)
	}
	return slicesx.Filter(c.order, func(n *Node) bool { return c.Spec.serves(n.Kind) })
}

// Close kills the processes and removes the namespaces and the directory. It may be called twice.
func (c *Cluster) Close() error {
	if c.lease == nil {
		return nil
	}
	var errs []error
	for _, client := range c.clients {
		client.Close()
	}
	for _, n := range slices.Backward(c.order) { // the switch, to which the others connect, is closed last
		errs = append(errs, n.close())
	}
	errs = append(errs, c.lease.release())
	c.lease = nil
	return errors.Join(errs...)
}

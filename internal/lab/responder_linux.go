package lab

import (
	"context"
	"fmt"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

// StartResponder makes the node answer with its name on the ports of the services.
func (n *Node) StartResponder(context.Context) (err error) {
	if n.responder != nil {
		return fmt.Errorf("starting the responder of %s: %w", n.Name, ErrRunning)
	}
	answering, streaming := n.cluster.Spec.realPorts()
	cfg := traffic.ServerConfig{
		Name:      n.Name,
		Namespace: n.NS.Path(),
		Ports:     answering,
		Streams:   streaming,
		IPv6:      n.cluster.Spec.Lab.IPv6,
	}
	if n.cluster.Spec.runsProxies() {
		n.responder, err = n.startProxy(cfg)
	} else {
		n.responder, err = traffic.Serve(cfg)
	}
	if err != nil {
		n.responder = nil
	}
	return err
}

// StopResponder makes the ports of the services refuse requests.
func (n *Node) StopResponder(context.Context) error {
	if n.responder == nil {
		return fmt.Errorf("stopping the responder of %s: %w", n.Name, ErrNotRunning)
	}
	n.responder.Close()
	n.responder = nil
	return nil
}

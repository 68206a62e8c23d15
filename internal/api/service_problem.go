package api

import (
	"fmt"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

// Title names a listener of a service in a problem.
func (s ServiceStatus) Title() string { return fmt.Sprintf("service %q at %s", s.Name, s.Listen) }

// DownProblem returns the entry of Status.Problems for a real server that is UnexpectedlyDown.
func (s ServiceStatus) DownProblem(r RealStatus) string {
	return fmt.Sprintf("%s: real server %s is down: %s", s.Title(), r.Label(), r.WhyDown())
}

// Label returns the server's name, if it has one, and its address.
func (r RealStatus) Label() string { return config.Label(r.Name, r.Address.String()) }

// Label returns the server's name, if it has one, and its address.
func (s Server) Label() string { return config.Label(s.Name, s.Real) }

// UnexpectedlyDown reports whether a real server is down, although no operator has drained or disabled it.
func (r RealStatus) UnexpectedlyDown() bool { return r.Health == HealthDown && r.TakenOut() == "" }

// WhyDown returns the reason of the failed check. It adds the detail if that has the remedy.
func (r RealStatus) WhyDown() string {
	if r.Reason == string(healthcheck.ReasonVIP) && r.Detail != "" {
		return r.Reason + ": " + r.Detail
	}
	return r.Reason
}

package track

import (
	"encoding/json"

	"github.com/haldir-lb/haldir/healthcheck"
)

// Types of checks in addition to those of healthcheck.
const (
	TypeProcess   = "process"
	TypeNeighbour = "arp"
	TypeNumber    = "number"
	TypePort      = "port"
)

// Types returns the constructors of this package's checkers, for healthcheck.Runner.Extend.
func (s *Servers) Types() map[string]func(healthcheck.Options) (healthcheck.Checker, error) {
	return map[string]func(healthcheck.Options) (healthcheck.Checker, error){
		TypeProcess:   s.build[Process],
		TypeNeighbour: s.build[Neighbour],
		TypeNumber:    s.build[Number],
		TypePort:      s.build[Port],
	}
}

// spec is implemented by the options of each type.
type spec interface {
	checker(*Servers) (healthcheck.Checker, error)
}

// Encode encodes a Process, Port, Neighbour or Number.
func Encode(s spec) healthcheck.Options {
	text, err := json.Marshal(s)
	if err != nil {
		panic("encoding tracker options: " + err.Error()) // all of them are encodable
	}
	return healthcheck.Options(text)
}

func (s *Servers) build[S spec](o healthcheck.Options) (healthcheck.Checker, error) {
	var options S
	if err := o.Decode(&options); err != nil {
		return nil, err
	}
	return options.checker(s)
}

// inconclusive is the result of a check that could not run.
func inconclusive(err error) healthcheck.Result {
	return healthcheck.Result{
		Outcome: healthcheck.Inconclusive,
		Reason:  healthcheck.ReasonCannot,
		Detail:  err.Error(),
	}
}

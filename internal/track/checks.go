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
)

// Types returns the constructors of this package's checkers, for healthcheck.Runner.Extend.
func Types() map[string]func(healthcheck.Options) (healthcheck.Checker, error) {
	return map[string]func(healthcheck.Options) (healthcheck.Checker, error){
		TypeProcess:   build[Process],
		TypeNeighbour: build[Neighbour],
		TypeNumber:    build[Number],
	}
}

// spec is implemented by the options of each type.
type spec interface {
	checker() (healthcheck.Checker, error)
}

// Encode encodes a Process, Neighbour or Number.
func Encode(s spec) healthcheck.Options {
	text, err := json.Marshal(s)
	if err != nil {
		panic("encoding tracker options: " + err.Error()) // all of them are encodable
	}
	return healthcheck.Options(text)
}

func build[S spec](o healthcheck.Options) (healthcheck.Checker, error) {
	var s S
	if err := o.Decode(&s); err != nil {
		return nil, err
	}
	return s.checker()
}

// inconclusive is the result of a check that could not run.
func inconclusive(err error) healthcheck.Result {
	return healthcheck.Result{
		Outcome: healthcheck.Inconclusive,
		Reason:  healthcheck.ReasonCannot,
		Detail:  err.Error(),
	}
}

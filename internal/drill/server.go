package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var serverFault = Fault{
	Name:  "server",
	Aim:   "[SERVICE REAL]",
	Short: "Disable a real server, then enable it again",
	Help: `Check that a service copes with losing a real server. The drill disables one, as haldir
disable does, and enables it again afterward. That server's connections are cut, and
new ones go to the others. Run it on the master. If you don't name a server, the drill
picks one that its service can spare.`,
	What: "The real server is disabled, as haldir disable does, and enabled again at the end. " +
		"Its connections are cut, and new ones go to the other real servers.",
	Untested:   "Whether the health checks notice a real server that dies.",
	MasterOnly: true,
	Breaks:     "connections to the real server are cut",
	aim: func(given []string, s api.Status) ([]string, error) {
		onlyServiceGiven := len(given) == 1
		serverGiven := len(given) == 2
		var spare []string // the real servers to suggest if only one argument is given
		for _, service := range s.Services {
			for _, real := range service.Real {
				name := real.Address.String()
				if serverGiven {
					sameServer := name == given[1] || real.Address.Addr().String() == given[1]
					if service.Name != given[0] || !sameServer {
						continue
					}
				}
				if !canSpare(service, real) {
					continue
				}
				if !onlyServiceGiven {
					return []string{service.Name, name}, nil
				}
				spare = append(spare, service.Name+" "+name)
			}
		}
		switch {
		case serverGiven:
			return nil, fmt.Errorf("cannot disable %s of %s: "+
				"it does not exist, is not up, or too few real servers would remain (see haldir status %s)",
				given[1], given[0], given[0])
		case onlyServiceGiven:
			return nil, fmt.Errorf("name the real server as well. You can disable: %s", strings.Join(spare, ", "))
		case len(s.Services) == 0:
			return nil, errors.New("the config has no [[service]], so there is no real server to disable")
		}
		return nil, errors.New("no real server can be disabled: too few would remain in its service")
	},
	do: func(ctx context.Context, n *Node, r Record) error {
		_, err := n.Client.Order(ctx, api.Order{Action: "disable", Service: r.Target[0], Real: r.Target[1], Reason: "drill"})
		return err
	},
	undo: func(ctx context.Context, n *Node, r Record) error {
		_, err := n.Client.Order(ctx, api.Order{Action: "enable", Service: r.Target[0], Real: r.Target[1]})
		return err
	},
}

// canSpare reports whether a real server is in service, and its service has enough other real servers without it.
func canSpare(s api.ServiceStatus, real api.RealStatus) bool {
	up := slicesx.Filter(s.Real, func(r api.RealStatus) bool {
		healthy := r.Health.Good()
		return healthy && r.Configured != 0
	})
	isUp := slices.ContainsFunc(up, func(r api.RealStatus) bool {
		return r.Address == real.Address
	})
	remaining := s.Pool.Up - float64(real.Configured)
	keepsQuorum := s.Pool.State == api.PoolOK && remaining >= float64(s.Pool.Quorum)
	inService := isUp && len(real.Overrides) == 0
	return inService && len(up) > 1 && keepsQuorum
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// overrideCommand is a command that overrides the configuration of real servers. An order is the request that sets or
// revokes such an override.
type overrideCommand struct {
	output
	daemonFlags
	order        api.MachineOrder
	wholeMachine bool // the order is for all services, and not only for the next field
	service      string
	weight       uint32
}

const (
	// serverArguments are either a service and one of its real servers, or the addresses of a machine.
	serverArguments = " [SERVICE] REAL..."

	machineHelp = `

REAL is the server's address or name. Without SERVICE, this applies to every service that
uses the server. If the host has several addresses that don't share a name, list them all.`

	quorumHelp = `
haldir refuses to leave a service below its quorum or without a working server. If you name
a SERVICE, it only warns you.`

	pairKeyHelp = `

With a pair key, you can run this on either node and it applies to both. Without one, run it
on both nodes, or it won't apply after a takeover.`
)

// newOverrides returns the commands that override the configuration of real servers.
func newOverrides(out output) []*cobra.Command {
	return []*cobra.Command{
		newDrain(out),
		newReturn(out, "undrain", "Put a drained real server back into service"),
		newDisable(out),
		newReturn(out, "enable", "Put a disabled real server back into service"),
		newWeight(out),
	}
}

// addOrder adds the flags of an order. Its action is the name of the command.
func (c *overrideCommand) addOrder(cmd *cobra.Command) {
	c.order.Action = cmd.Name()
	cmd.Flags().StringVar(&c.order.Reason, "reason", "", reasonUsage)
	cmd.Flags().BoolVar(&c.order.Here, "here", false, "apply only to this node, even with a pair key")
	if api.TakesOut(c.order.Action) {
		cmd.Flags().BoolVar(&c.order.Force, "force", false,
			"go ahead even if a service loses its quorum (only without SERVICE)")
	}
	withFlags(cmd, c.addSocket, c.addJSON)
}

// withServers completes a command that takes serverArguments.
func (c *overrideCommand) withServers(cmd *cobra.Command, run func(context.Context) error) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := c.parseServers(cmd, args); err != nil {
			return err
		}
		return run(cmd.Context())
	}
	return withFlags(cmd, c.addOrder)
}

func (c *overrideCommand) parseServers(cmd *cobra.Command, args []string) error {
	namesService, err := c.namesService(cmd.Context(), args)
	if err != nil {
		return err
	}
	if !namesService {
		c.wholeMachine = true
		c.order.Addresses = args
		return nil
	}
	const forms = "(usage: haldir %[2]s SERVICE REAL, or haldir %[2]s ADDRESS... for all services)"
	switch {
	case len(args) == 1:
		return usagef("missing argument REAL: %q is a service "+forms, args[0], cmd.Name())
	case len(args) > 2:
		return usagef("unexpected argument %q "+forms, args[2], cmd.Name())
	case c.order.Force:
		return usagef("--force is not needed when you name a service, because losing quorum is then only a warning")
	}
	c.service = args[0]
	c.order.Addresses = args[1:]
	return nil
}

// namesService reports whether the first argument is meant as a service. A service may be named like an address. It's
// an error if that argument is neither an address nor a name that the daemon knows.
func (c *overrideCommand) namesService(ctx context.Context, args []string) (bool, error) {
	first := args[0]
	if len(args) == 2 && !isAddress(first) && isAddress(args[1]) { // the usual form needs no status, which can be large
		return true, nil
	}
	status, err := c.client().Status(ctx)
	switch {
	case slices.Contains(serviceNames(status, nil), first):
		return true, nil
	case isAddress(first) || len(realsCalled(status, first)) > 0: // the order reports a daemon that does not answer
		return false, nil
	case err != nil:
		return false, requestError(err)
	}
	return false, usagef("no real server or service is called %q; haldir status lists them", first)
}

// isAddress reports whether an argument is an address, with or without a port.
func isAddress(text string) bool {
	_, err := parseEndpoint(text)
	_, errWithoutBrackets := parseEndpoint(strings.Trim(text, "[]"))
	return err == nil || errWithoutBrackets == nil
}

// realsCalled returns the addresses and ports of the real servers with this name.
func realsCalled(status api.Status, name string) (found []netip.AddrPort) {
	for _, s := range status.Services {
		for _, r := range s.Real {
			if name != "" && r.Name == name {
				found = slicesx.Include(found, r.Address)
			}
		}
	}
	return found
}

// subject names the servers of the command as the user has.
func (c *overrideCommand) subject() string {
	return strings.TrimSpace(c.service + " " + strings.Join(c.order.Addresses, " "))
}

func newDisable(out output) *cobra.Command {
	c := &overrideCommand{output: out}
	cmd := &cobra.Command{
		Use:   "disable" + serverArguments,
		Short: "Take a real server out now, cutting its connections",
		Long: `Take a real server out of service immediately, cutting its open connections. To let them
finish, use haldir drain instead. The server stays out across restarts and reloads until you
run haldir enable.` + machineHelp + quorumHelp + pairKeyHelp + `

Exit status:
  0  the server is disabled
  1  refused, or the other node is running but unreachable
  2  unknown address (without SERVICE); nothing was changed`,
		Example: `  haldir disable 192.0.2.11      # in every service
  haldir disable web 192.0.2.11  # only in the service "web"`,
	}
	return c.withServers(cmd, c.sendAndPrint)
}

func newWeight(out output) *cobra.Command {
	c := &overrideCommand{output: out}
	cmd := &cobra.Command{
		Use:   "weight SERVICE REAL WEIGHT",
		Short: "Change a real server's weight without editing the config",
		Long: `Change a real server's weight without editing the config. WEIGHT is a number from 0 to
65535, or "configured" to go back to the weight in the config. The new weight survives
restarts and reloads.` + pairKeyHelp,
		Example: `  haldir weight web 192.0.2.11 5 --reason 'degraded RAID'
  haldir weight web 192.0.2.11 configured`,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c.service = args[0]
		c.order.Addresses = args[1:2]
		if args[2] == "configured" {
			c.order.Action = "configured"
			return c.sendAndPrint(cmd.Context())
		}
		weight, err := strconv.ParseUint(args[2], 10, 16)
		if err != nil {
			return usagef("weight %q is neither a number from 0 to 65535 nor \"configured\"", args[2])
		}
		c.weight = uint32(weight)
		return c.sendAndPrint(cmd.Context())
	}
	return withFlags(cmd, c.addOrder)
}

// send sends the order. It warns of a lost quorum, and of other nodes to which the order does not apply.
func (c *overrideCommand) send(ctx context.Context) ([]api.Server, error) {
	servers, err := c.request(ctx)
	if err != nil || c.json {
		return servers, err
	}
	fmt.Fprint(c.stderr, render.LostQuorum(servers))
	sentToOthers := len(servers[0].Others) > 0
	if sentToOthers {
		return servers, nil
	}
	bounded, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if status, err := c.client().Status(bounded); err == nil {
		fmt.Fprint(c.stderr, render.OnlyHere(status, c.order.Here))
	}
	return servers, nil
}

// request sends the order, and returns at least one server.
func (c *overrideCommand) request(ctx context.Context) ([]api.Server, error) {
	if !c.wholeMachine {
		order := c.order.For(c.service, c.order.Addresses[0])
		order.Weight = c.weight
		server, err := c.client().Order(ctx, order)
		return []api.Server{server}, explainNotRunning(err)
	}
	machine, err := c.client().Machine(ctx, c.order)
	if err != nil {
		return nil, requestError(err)
	}
	if len(machine.Refused) > 0 {
		refusal := errors.New(render.NeededBy(c.subject(), machine.Refused))
		return nil, cmp.Or(c.print(machine, "", true), refusal)
	}
	return machine.Servers, nil
}

// sendAndPrint sends the order, and prints the state of its servers.
func (c *overrideCommand) sendAndPrint(ctx context.Context) error {
	servers, err := c.send(ctx)
	if err != nil {
		return err
	}
	return c.printServers(servers, render.Server)
}

// printServers prints the result of the order, with one line for each server.
func (c *overrideCommand) printServers(servers []api.Server, line func(api.Server) string) error {
	var result any = servers[0]
	if c.wholeMachine {
		result = api.Machine{Servers: servers}
	}
	text := strings.Join(slicesx.Map(servers, line), "\n") + "\n"
	return c.print(result, text, reachedRunningNodes(servers[0].Others))
}

// reachedRunningNodes reports whether a command has reached every other node that runs. A node that is off applies the
// command when it returns, but one that runs acts without the command in the meantime.
func reachedRunningNodes(others []api.Partnership) bool {
	runsUnreached := func(o api.Partnership) bool {
		return o.Problem != "" && o.Problem != api.PartnerSilent
	}
	return !slices.ContainsFunc(others, runsUnreached)
}

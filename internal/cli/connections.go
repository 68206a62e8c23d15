package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// connectionsCommand is haldir connections.
type connectionsCommand struct {
	output
	daemonFlags
	service, real, source string // the flags --service, --real and --client
}

func newConnections(out output) *cobra.Command {
	c := &connectionsCommand{output: out}
	cmd := &cobra.Command{
		Use:   "connections",
		Short: "List the kernel's IPVS connections",
		Long: `List the kernel's IPVS connections in this network namespace, like ipvsadm -Lnc. The list
includes templates, which pin a persistent client to its real server.

The table keeps changing while it's being read, so an entry may be missed or listed twice.
The daemon only needs to be running if you pick a service or a real server by name.`,
		Example: `  haldir connections --service web
  haldir connections --real 192.0.2.11 --client 198.51.100.0/24 --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var f connectionFilter
			address := c.real
			if f.named = c.serversCalled(cmd.Context(), c.real); f.named != nil {
				address = ""
			}
			if err := f.parse(address, c.source); err != nil {
				return usage(err)
			}
			if err := c.resolveService(cmd.Context(), c.service, &f); err != nil {
				return err
			}
			return printConnections(cmd.Context(), c.stdout, ipvsnl.Connections, f, c.json)
		},
	}
	cmd.Flags().StringVar(&c.service, "service", "", "show only this `SERVICE`, given by name or as IP:PORT")
	cmd.Flags().StringVar(&c.real, "real", "", "show only the real server with this name or `IP[:PORT]`")
	cmd.Flags().StringVar(&c.source, "client", "", "show only clients from this `IP` address or network")
	return withFlags(cmd, c.addSocket, c.addJSON)
}

// connectionFilter selects connections. The zero value selects all.
type connectionFilter struct {
	virtual map[netip.AddrPort]bool // nil matches any
	real    netip.AddrPort          // port 0 matches any port; the zero value matches any server
	named   []netip.AddrPort        // the real servers with the given name; nil matches any
	client  netip.Prefix            // the zero value matches any
}

// parse sets the filter from the flags --real and --client. An empty flag leaves the zero value, which matches any.
func (f *connectionFilter) parse(real, client string) (err error) {
	f.real, err = parseEndpoint(real)
	if err != nil && real != "" {
		return fmt.Errorf("--real %w", err)
	}
	if addr, err := netip.ParseAddr(client); err == nil {
		f.client = netip.PrefixFrom(addr, addr.BitLen())
		return nil
	}
	f.client, err = netip.ParsePrefix(client)
	if err != nil && client != "" {
		return fmt.Errorf("--client %q is neither an address nor a network", client)
	}
	return nil
}

// serversCalled asks the daemon for the real servers with this name. It returns nil for an address or an unknown name.
func (c *connectionsCommand) serversCalled(ctx context.Context, name string) []netip.AddrPort {
	if name == "" || isAddress(name) {
		return nil
	}
	status, _ := c.client().Status(ctx) // without a daemon, the name is reported as an invalid address
	return realsCalled(status, name)
}

// resolveService sets the listeners to select. If the service is given by name, it asks the daemon for the listeners.
func (c *connectionsCommand) resolveService(ctx context.Context, service string, f *connectionFilter) error {
	if service == "" {
		return nil
	}
	if at, err := netip.ParseAddrPort(service); err == nil {
		f.virtual = map[netip.AddrPort]bool{at: true}
		return nil
	}
	status, err := c.client().Status(ctx)
	if err != nil {
		return fmt.Errorf("looking up service %q: %w", service, explainNotRunning(err))
	}
	f.virtual = listeners(status, service)
	if len(f.virtual) == 0 {
		return usagef("no service is called %q", service)
	}
	return nil
}

// listeners returns the addresses and ports of a service. It omits firewall marks.
func listeners(status api.Status, service string) map[netip.AddrPort]bool {
	found := make(map[netip.AddrPort]bool)
	for _, s := range status.Services {
		if s.Name != service {
			continue
		}
		if at, err := netip.ParseAddrPort(s.Listen); err == nil {
			found[at] = true
		}
	}
	return found
}

func (f connectionFilter) matches(c ipvsctl.Connection) bool {
	if f.virtual != nil && !f.virtual[c.Virtual] {
		return false
	}
	isDest := func(server netip.AddrPort) bool {
		return server.Addr() == c.Dest.Addr() && (server.Port() == 0 || server.Port() == c.Dest.Port())
	}
	if f.real.IsValid() && !isDest(f.real) {
		return false
	}
	if f.named != nil && !slices.ContainsFunc(f.named, isDest) {
		return false
	}
	anyClient := !f.client.IsValid()
	return anyClient || f.client.Contains(c.Client.Addr())
}

// connectionReader calls a function for each connection until the function returns false.
type connectionReader func(context.Context, func(ipvsctl.Connection) bool) error

// printConnections prints the selected connections as a table, or as JSON with one entry per line. It
// prints each one as it is read, because the table may be large.
func printConnections(ctx context.Context, w io.Writer, read connectionReader, f connectionFilter, asJSON bool) error {
	out := bufio.NewWriter(w)
	encoder := json.NewEncoder(out)
	connections, templates := 0, 0
	var writeErr error
	err := read(ctx, func(c ipvsctl.Connection) bool {
		if !f.matches(c) {
			return true
		}
		if c.Template() {
			templates++
		} else {
			connections++
		}
		line := render.ConnectionOf(c)
		if asJSON {
			writeErr = encoder.Encode(line)
		} else {
			_, writeErr = fmt.Fprintln(out, line)
		}
		return writeErr == nil
	})
	err = errors.Join(err, writeErr)
	if err == nil && !asJSON {
		_, err = fmt.Fprintf(out, "%s, %s\n", phrase.Count(connections, "connection"), phrase.Count(templates, "template"))
	}
	return errors.Join(err, out.Flush())
}

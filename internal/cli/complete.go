package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// completionTimeout limits how long a shell waits for the daemon.
const completionTimeout = 2 * time.Second

// lister returns the names that can follow the earlier arguments of a command.
type lister func(status api.Status, earlier []string) []string

// listerOf returns the lister for a word of a command's usage line, or nil if the daemon knows no such names.
func listerOf(cmd *cobra.Command, word string) lister {
	switch strings.Trim(word, "[].") {
	case "ROUTER":
		return routerNames
	case "NODE":
		return nodeNames
	case "SERVICE":
		return serviceNames
	case "REAL":
		return realNames
	case "NAME":
		if cmd.Name() == "status" {
			return statusNames
		}
	}
	return nil
}

// completeNames lets the shell complete the names that the running daemon knows, in a command and its subcommands.
func completeNames(cmd *cobra.Command) {
	for _, subcommand := range cmd.Commands() {
		completeNames(subcommand)
	}
	if cmd.Flags().Lookup("socket") == nil {
		return
	}
	cmd.ValidArgsFunction = completeArgument
	flagListers := map[string]lister{"service": serviceNames, "real": allRealNames}
	for flag, list := range flagListers {
		complete := func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return completions(cmd, list, args, typed)
		}
		_ = cmd.RegisterFlagCompletionFunc(flag, complete) // most commands have no such flag
	}
}

// completeArgument completes the argument that follows args.
func completeArgument(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.HasSuffix(cmd.Use, serverArguments) {
		return completions(cmd, serverNames, args, typed)
	}
	words := strings.Fields(cmd.Use)[1:] // the names of the arguments
	position := len(args)
	lastRepeats := strings.Contains(cmd.Use, "...")
	if lastRepeats {
		position = min(position, len(words)-1)
	}
	if position >= len(words) {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	list := listerOf(cmd, words[position])
	if list == nil {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return completions(cmd, list, args, typed)
}

// completions returns the names that begin with what was typed, and are not yet among the arguments. There are none if
// the daemon does not answer.
func completions(cmd *cobra.Command, list lister, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	daemon := daemonFlags{
		runDir: cmd.Flag("run-dir").Value.String(),
		socket: cmd.Flag("socket").Value.String(),
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	status, err := daemon.client().Status(ctx)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names := list(status, args)
	names = slices.DeleteFunc(names, func(name string) bool {
		alreadyGiven := slices.Contains(args, name)
		return alreadyGiven || !strings.HasPrefix(name, typed)
	})
	slices.Sort(names)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}

// completeNode completes the flag --node from the configuration, because its commands also work without a daemon.
func (f *configFlags) completeNode(
	cmd *cobra.Command, args []string, typed string,
) ([]string, cobra.ShellCompDirective) {
	file := f.config
	if len(args) > 0 && strings.HasSuffix(cmd.Use, "[FILE]") {
		file.Path = args[0]
	}
	cfg, err := file.Load()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	matches := func(name string) bool { return strings.HasPrefix(name, typed) }
	return slicesx.Filter(cfg.Nodes(), matches), cobra.ShellCompDirectiveNoFileComp
}

func routerNames(status api.Status, _ []string) []string {
	var names []string
	for _, router := range status.Routers {
		names = append(names, strings.TrimSuffix(router.Name, "/ipv6"))
	}
	return names
}

func nodeNames(status api.Status, _ []string) []string {
	names := []string{status.Node}
	for _, director := range status.Directors {
		names = append(names, director.Node)
	}
	return names
}

func serviceNames(status api.Status, _ []string) []string {
	var names []string
	for _, service := range status.Services {
		names = append(names, service.Name)
	}
	return names
}

// statusNames returns everything that haldir status can show in detail.
func statusNames(status api.Status, _ []string) []string {
	names := slices.Concat(routerNames(status, nil), serviceNames(status, nil))
	for _, block := range status.Anycast {
		names = append(names, block.Name)
	}
	return names
}

// serverNames returns what can follow in serverArguments.
func serverNames(status api.Status, earlier []string) []string {
	services := serviceNames(status, nil)
	switch {
	case len(earlier) == 0:
		return slices.Concat(services, allRealNames(status, nil))
	case !slices.Contains(services, earlier[0]):
		return allRealNames(status, nil)
	case len(earlier) == 1:
		return realNames(status, earlier)
	}
	return nil
}

// realNames returns the addresses and names of the real servers of the service that the first argument names.
func realNames(status api.Status, earlier []string) []string {
	status.Services = slices.DeleteFunc(status.Services, func(s api.ServiceStatus) bool {
		return s.Name != earlier[0]
	})
	return allRealNames(status, nil)
}

func allRealNames(status api.Status, _ []string) []string {
	var names []string
	for _, service := range status.Services {
		for _, server := range service.Real {
			names = append(names, server.Address.Addr().String())
			if server.Name != "" {
				names = append(names, server.Name)
			}
		}
	}
	return names
}

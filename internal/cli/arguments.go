package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var optionalArguments = regexp.MustCompile(`\[.*\]\.*`)

// enforceUsage makes a command and its subcommands accept the arguments in their usage lines, and no others. Arguments
// in brackets are optional. A command that only has subcommands prints its help. An error that has no exit status gets
// one from withExitStatus.
func enforceUsage(cmd *cobra.Command) {
	words := strings.Fields(cmd.Use)[1:] // the names of the arguments
	if cmd.RunE == nil {
		words = nil
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withExitStatus(run(cmd, args))
	}

	required := strings.Fields(optionalArguments.ReplaceAllString(strings.Join(words, " "), ""))
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := conflictingFlags(cmd); err != nil {
			return err
		}
		lastRepeats := strings.Contains(cmd.Use, "...")
		switch {
		case len(args) < len(required):
			firstMissing := required[len(args)]
			return fmt.Errorf("missing argument %s (usage: %s)", firstMissing, usageOf(cmd))
		case len(args) <= len(words) || lastRepeats:
			return nil
		case cmd.HasAvailableSubCommands():
			return unknownCommand(cmd, args[0])
		}
		firstExtra := args[len(words)]
		return fmt.Errorf("unexpected argument %q (usage: %s)", firstExtra, usageOf(cmd))
	}

	for _, subcommand := range cmd.Commands() {
		enforceUsage(subcommand)
	}
}

// conflictingFlags reports two mutually exclusive flags before cobra does, because its message is hard to follow.
func conflictingFlags(cmd *cobra.Command) (err error) {
	const exclusiveGroups = "cobra_annotation_mutually_exclusive" // set by MarkFlagsMutuallyExclusive
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		for _, group := range flag.Annotations[exclusiveGroups] {
			given := slicesx.Filter(strings.Fields(group), cmd.Flags().Changed)
			if len(given) > 1 {
				err = fmt.Errorf("--%s and --%s can't be used together", given[0], given[1])
			}
		}
	})
	return err
}

// withFlags adds flags that several commands share, and returns the command.
func withFlags(cmd *cobra.Command, add ...func(*cobra.Command)) *cobra.Command {
	for _, flags := range add {
		flags(cmd)
	}
	return cmd
}

// optionalArgument returns the argument of a command that takes at most one, or "" if there is none.
func optionalArgument(args []string) string { return strings.Join(args, "") }

func usageOf(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return cmd.Use
	}
	return cmd.Parent().CommandPath() + " " + cmd.Use
}

func unknownCommand(cmd *cobra.Command, name string) error {
	text := fmt.Sprintf("unknown command %q for %q", name, cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	near := cmd.SuggestionsFor(name)
	hint := hintFor(name)
	switch {
	case hint != "" && !cmd.HasParent():
		text += ": " + hint
	case len(near) > 0:
		text += fmt.Sprintf(": did you mean %s?", near[0])
	}
	return errors.New(text)
}

// explainFlag explains an unknown flag that is really a negative number, or that other tools have. It also shows
// how to write a duration.
func explainFlag(cmd *cobra.Command, err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if ok && invalid.GetFlag().Value.Type() == "duration" {
		return fmt.Errorf("--%s %q: expected a duration in hours, minutes or seconds, such as 2h, 5m or 30s",
			invalid.GetFlag().Name, invalid.GetValue())
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	if before := cmd.Flags().Args(); len(before) > 0 && !cmd.HasParent() { // as in haldir logs -f
		return unknownCommand(cmd, before[0])
	}
	names := unknown.GetSpecifiedShortnames()
	isNumber := names != "" && strings.Trim(names, "0123456789") == ""
	if isNumber {
		return fmt.Errorf("-%s: negative numbers are not allowed", names)
	}
	flag := "--" + unknown.GetSpecifiedName()
	if names != "" {
		flag = "-" + unknown.GetSpecifiedName()
	}
	if hint := hintFor(flag); hint != "" && !cmd.HasParent() {
		return fmt.Errorf("unknown flag %s: %s", flag, hint)
	}
	return err
}

// parseEndpoint parses an address with an optional port. Without one, the port is 0.
func parseEndpoint(text string) (netip.AddrPort, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.AddrPortFrom(addr, 0), nil
	}
	at, err := netip.ParseAddrPort(text)
	if err != nil {
		return at, fmt.Errorf("%q: expected an address with or without port", text)
	}
	return at, nil
}

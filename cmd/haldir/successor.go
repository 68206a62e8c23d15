package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// successorCommand is a hidden command. Before an upgrade, the running haldir starts the new program with this command,
// to check whether the new program can take over.
const successorCommand = "internal-successor"

// outputWait is how long to wait for the end of the new program's output after the program has exited. Without this
// limit, a child process that keeps the output open would delay the upgrade.
const outputWait = time.Second

// examineNext runs the new program to check whether it can take over from this one.
func (s *settings) examineNext(ctx context.Context, path string) error {
	args := append([]string{successorCommand, strconv.Itoa(supervisor.Protocol), "--run-dir", s.runDir}, s.configArgs()...)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.WaitDelay = outputWait
	output, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); exited && len(output) > 0 {
		return fmt.Errorf("%s refused:\n%s", path, strings.TrimSpace(string(output)))
	}
	if err != nil {
		return fmt.Errorf("checking whether %s can take over: %w", path, err)
	}
	return nil
}

func newSuccessor(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:    successorCommand + " PROTOCOL",
		Short:  "Check whether this program can take over from the running one",
		Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != strconv.Itoa(supervisor.Protocol) {
				return usage(errors.New("its processes are not compatible with the running ones: " +
					"hand over with haldir failover, then restart haldir"))
			}
			cfg, err := load.Files(s.config, s.directorOptions(nil))
			if err == nil {
				err = s.checkHost(cmd.Context(), cfg)
			}
			return usage(err)
		},
	}, s.addConfig, s.addRunDir)
}

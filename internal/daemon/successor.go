package daemon

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// outputWait is how long to wait for the end of the new program's output after the program has exited. Without this
// limit, a child process that keeps the output open would delay the upgrade.
const outputWait = time.Second

// examineNext runs the new program to check whether it can take over from this one.
func (d Daemon) examineNext(ctx context.Context, path string) error {
	if err := d.Log.Flush(); err != nil { // if its disk hangs, a process cannot end
		return fmt.Errorf("%w, and a process that waits for it might not be replaceable", err)
	}
	args := []string{SuccessorCommand, strconv.Itoa(supervisor.Protocol), "--run-dir", d.RunDir}
	args = append(args, d.configArgs()...)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.WaitDelay = outputWait
	output, err := cmd.CombinedOutput()
	_, exited := errors.AsType[*exec.ExitError](err)
	if exited && len(output) > 0 {
		return fmt.Errorf("%s refused:\n%s", path, strings.TrimSpace(string(output)))
	}
	if err != nil {
		return fmt.Errorf("checking whether %s can take over: %w", path, err)
	}
	return nil
}

// CanTakeOver returns an error unless this program can replace a running one whose processes speak the given protocol.
func (d Daemon) CanTakeOver(ctx context.Context, protocol string) error {
	if protocol != strconv.Itoa(supervisor.Protocol) {
		return errors.New("its processes are not compatible with the running ones: " +
			"hand over with haldir failover, then restart haldir")
	}
	cfg, err := load.Files(d.Config.Path, d.Config.DirectorOptions(nil))
	if err != nil {
		return err
	}
	return d.checkHost(ctx, cfg)
}

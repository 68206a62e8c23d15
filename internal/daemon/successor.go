package daemon

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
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

// nextIsOlder reports whether the new program may be of an older version than this one.
func (d Daemon) nextIsOlder(ctx context.Context, path string) bool {
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.WaitDelay = outputWait
	output, _ := cmd.Output() // the first versions lack the flag
	next := strings.TrimPrefix(strings.TrimSpace(string(output)), "haldir ")
	return mayBeOlder(next, d.Release)
}

// mayBeOlder compares two releases, such as "0.5.0 d1c5c7bdb5cd". If one has no number, the order is unknown.
func mayBeOlder(release, than string) bool {
	number, errRelease := numberOf(release)
	thanNumber, errThan := numberOf(than)
	if errRelease != nil || errThan != nil {
		return release != than
	}
	return slices.Compare(number, thanNumber) < 0
}

func numberOf(release string) ([]int, error) {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(release, "v"), "%d.%d.%d", &major, &minor, &patch)
	return []int{major, minor, patch}, err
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

package testsite

import (
	"bufio"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Daemon is a program that runs on a host, as systemd would run it.
type Daemon struct {
	// OnLine, if it is set before the start, gets each line of the output.
	OnLine func(string)
	// Started is the time of the last start.
	Started time.Time

	host    *Host
	command string
	pid     string     // on the host; empty while it does not run
	ended   chan error // gets its exit status

	mu  sync.Mutex
	log []string
}

// Daemon returns a daemon that does not run yet. The command is one program with its arguments, as a shell reads them.
func (h *Host) Daemon(command string) *Daemon {
	d := &Daemon{host: h, command: command}
	h.daemons = append(h.daemons, d)
	h.site.Cleanup(func() {
		const few = 40
		if log := d.Log(); h.site.Failed() && len(log) > 0 {
			h.site.Logf("%s# %s\n%s", h.Name, command, strings.Join(log[max(0, len(log)-few):], "\n"))
		}
	})
	return d
}

// Unit is like Daemon with the command of a packaged unit, such as "haldir".
func (h *Host) Unit(name string) *Daemon {
	text := testenv.Page(h.site, "etc/systemd/"+name+".service")
	execStart := regexp.MustCompile(`(?m)^ExecStart=/usr/sbin/(.*)`).FindStringSubmatch(text)
	return h.Daemon(execStart[1])
}

// Start starts a new daemon.
func (h *Host) Start(command string) *Daemon {
	h.site.Helper()
	d := h.Daemon(command)
	d.Start()
	return d
}

// Start starts the daemon, for the first time or again.
func (d *Daemon) Start() {
	s := d.host.site
	s.Helper()
	cmd := d.host.command("(echo $BASHPID; exec " + d.command + " 2>&1) & wait $!")
	output, err := cmd.StdoutPipe()
	testenv.Must(s, err)
	testenv.Must(s, cmd.Start())
	lines := bufio.NewScanner(output)
	const longestLine = 16 << 20
	lines.Buffer(nil, longestLine)
	if !lines.Scan() {
		s.Fatalf("%s: starting %s: %v", d.host.Name, d.command, cmd.Wait())
	}
	d.pid = lines.Text()
	d.Started = time.Now()
	ended := make(chan error, 1)
	d.ended = ended
	go func() {
		for lines.Scan() {
			d.addLine(lines.Text())
		}
		ended <- cmd.Wait()
	}()
}

func (d *Daemon) addLine(line string) {
	if d.OnLine != nil {
		d.OnLine(line)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.log = append(d.log, line)
}

// Log returns the lines that the daemon has printed in all its runs.
func (d *Daemon) Log() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.log)
}

// Running reports whether the daemon was started, and the test has not waited for its end.
func (d *Daemon) Running() bool { return d.pid != "" }

// Signal sends a signal to the main process.
func (d *Daemon) Signal(signal syscall.Signal) {
	d.host.site.Helper()
	d.host.Run(fmt.Sprintf("kill -%d %s", signal, d.pid))
}

// signalAll sends signals to the main process and its children.
func (d *Daemon) signalAll(names string) {
	const script = `all=%[1]s
		for stat in /proc/[0-9]*/stat; do
			read -r pid _ _ parent _ <$stat && [ $parent = %[1]s ] && all+=" $pid"
		done
		for signal in %[2]s; do kill -$signal $all; done`
	d.host.Run(fmt.Sprintf(script, d.pid, names))
}

// Suspend makes the daemon and its children hang.
func (d *Daemon) Suspend() { d.signalAll("STOP") }

// Resume undoes Suspend.
func (d *Daemon) Resume() { d.signalAll("CONT") }

// Kill kills the daemon with its children, so that none of them can react.
func (d *Daemon) Kill() {
	d.signalAll("STOP KILL")
	_ = d.Wait() // it was killed
}

// Stop ends the daemon in good order, and returns its exit status.
func (d *Daemon) Stop() error {
	d.Signal(syscall.SIGTERM)
	return d.Wait()
}

// Wait waits until the daemon and its children have ended, and returns its exit status.
func (d *Daemon) Wait() error {
	if !d.Running() {
		return nil
	}
	d.pid = ""
	select {
	case err := <-d.ended:
		return err
	case <-time.After(d.host.site.hangTimeout()):
		return errors.New("it does not end")
	}
}

package acceptance

import (
	"bufio"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/lab/acceptance/internal/judge"
)

// daemon is a program that runs on a host, as systemd would run it.
type daemon struct {
	host    *host
	command string
	logged  bool   // its output belongs to the record
	pid     string // on the host; empty while it does not run
	started judge.Moment
	ended   chan error // gets its exit status
}

// unit returns the daemon of a packaged unit.
func (h *host) unit(name string) *daemon {
	text := testenv.Page(h.site, "etc/systemd/"+name+".service")
	execStart := regexp.MustCompile(`(?m)^ExecStart=/usr/sbin/(.*)`).FindStringSubmatch(text)
	return &daemon{host: h, command: execStart[1], logged: true}
}

func (d *daemon) running() bool { return d.pid != "" }

func (d *daemon) start() {
	s := d.host.site
	cmd := d.host.command("(echo $BASHPID; exec " + d.command + " 2>&1) & wait $!")
	output, err := cmd.StdoutPipe()
	testenv.Must(s, err)
	testenv.Must(s, cmd.Start())
	lines := bufio.NewScanner(output)
	if !lines.Scan() {
		s.Fatalf("%s: starting %s: %v", d.host.name, d.command, cmd.Wait())
	}
	d.pid = lines.Text()
	d.started = s.recorder.now()
	ended := make(chan error, 1)
	d.ended = ended
	go func() {
		for lines.Scan() {
			if d.logged {
				s.recorder.addLine(d.host.name, lines.Text())
			}
		}
		ended <- cmd.Wait()
	}()
}

// signal sends a signal, such as "STOP", to the daemon and its children.
func (d *daemon) signal(name string) {
	script := fmt.Sprintf(`all=%[1]s
		for stat in /proc/[0-9]*/stat; do
			read -r pid _ _ parent _ <$stat && [ $parent = %[1]s ] && all+=" $pid"
		done
		kill -%[2]s $all`, d.pid, name)
	d.host.Run(d.host.site, script)
}

func (d *daemon) kill() {
	d.signal("KILL")
	_ = d.wait() // it was killed
}

// stop ends the daemon in good order, and returns its exit status.
func (d *daemon) stop() error {
	d.host.Run(d.host.site, "kill "+d.pid)
	return d.wait()
}

func (d *daemon) wait() error {
	if !d.running() {
		return nil
	}
	d.pid = ""
	select {
	case err := <-d.ended:
		return err
	case <-time.After(commandTimeout):
		return errors.New("it does not end")
	}
}

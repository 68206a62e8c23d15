package pid1

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// attachTerminal puts a pseudo-terminal between a program and cmd.Stdout. Call finish after all its processes have
// ended, to wait for the rest of the output.
func attachTerminal(cmd *exec.Cmd, size wire.Terminal) (finish func(), err error) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	fd := int(master.Fd())
	// The mode lacks OPOST, because the host's terminal translates the line ends.
	mode := unix.Termios{Cflag: unix.B38400 | unix.CS8 | unix.CREAD}
	window := unix.Winsize{Row: size.Rows, Col: size.Columns}
	const unlocked = 0
	err = errors.Join(
		unix.IoctlSetTermios(fd, unix.TCSETS, &mode),
		unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &window),
		unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, unlocked),
	)
	if err != nil {
		return nil, errors.Join(err, master.Close())
	}
	const peerFlags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	peer, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCGPTPEER, peerFlags)
	if errno != 0 {
		return nil, errors.Join(errno, master.Close())
	}

	terminal := os.NewFile(peer, "terminal")
	out := cmd.Stdout
	cmd.Stdout = terminal
	cmd.Stderr = terminal
	cmd.SysProcAttr.Setctty = true
	cmd.SysProcAttr.Ctty = 1 // the program's standard output
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(out, master) }) // ends when no process has the terminal open
	finish = func() {
		_ = terminal.Close()
		copying.Wait()
		_ = master.Close()
	}
	return finish, nil
}

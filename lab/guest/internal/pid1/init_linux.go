package pid1

import (
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/lab/guest/internal/wire"
)

// endWait is how long a finished guest waits for the host to read the remaining frames and end it.
const endWait = 10 * time.Second

// Run is the init process. It powers the machine off at the end. Errors go to the console, whose
// output the host receives as the kernel log.
func Run() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "guest init:", err)
	}
	unix.Sync()
	err := unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
	fmt.Fprintln(os.Stderr, "guest init: powering off:", err)
}

func run() error {
	if err := mountAll(); err != nil {
		return err
	}
	if err := configure(); err != nil {
		return err
	}
	plan, err := readPlan()
	if err != nil {
		return err
	}
	if err := load("virtio_pci", "virtio_console"); err != nil { // for the port to the host
		return err
	}
	file, err := openPort()
	if err != nil {
		return err
	}
	if err := load(plan.Modules...); err != nil {
		return err
	}
	host := gob.NewEncoder(file)
	if err := host.Encode(wire.Frame{Clock: clock()}); err != nil {
		return err
	}
	if plan.Hold {
		if _, err := file.Read(make([]byte, 1)); err != nil {
			return fmt.Errorf("waiting for the host: %w", err)
		}
	}
	if err := runSteps(host, plan.Steps); err != nil {
		return err
	}
	time.Sleep(endWait)
	return nil
}

// load loads kernel modules with their dependencies.
func load(modules ...string) error {
	out, err := exec.Command("/sbin/modprobe", append([]string{"-a"}, modules...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("loading kernel modules: %w: %s", err, out)
	}
	return nil
}

func readPlan() (wire.Plan, error) {
	var plan wire.Plan
	data, err := os.ReadFile(wire.PlanPath)
	if err == nil {
		err = json.Unmarshal(data, &plan)
	}
	if err != nil {
		return plan, fmt.Errorf("reading the plan: %w", err)
	}
	return plan, nil
}

// clock returns the time since the kernel started.
func clock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	return time.Duration(now.Nano())
}

// configure sets the host name, the limit of open files and the loopback interface. It also sets the variables of all programs,
// instead of those that the kernel made of its parameters.
func configure() error {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return fmt.Errorf("reading the kernel's release: %w", err)
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		return fmt.Errorf("setting up lo: %w", err)
	}
	os.Clearenv()
	return errors.Join(
		os.NewSyscallError("sethostname", unix.Sethostname([]byte("guest"))),
		os.NewSyscallError("setrlimit", unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 1 << 16, Max: 1 << 16})),
		os.Setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
		os.Setenv("HOME", "/root"),
		os.Setenv(wire.MarkVariable, unix.ByteSliceToString(name.Release[:])),
	)
}

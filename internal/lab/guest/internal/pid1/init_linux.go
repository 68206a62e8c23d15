package pid1

import (
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// Run is the init process. It runs steps until the host ends the VM, and powers the machine off after an error. Errors
// go to the console, whose output the host receives as the kernel log.
func Run() {
	err := run()
	fmt.Fprintln(os.Stderr, "guest init:", err)
	unix.Sync()
	err = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
	fmt.Fprintln(os.Stderr, "guest init: powering off:", err)
}

// run returns only after an error.
func run() error {
	if err := mountAll(); err != nil {
		return err
	}
	isComma := func(r rune) bool { return r == ',' }
	modules := strings.FieldsFunc(os.Getenv(wire.ModulesVariable), isComma) // before configure clears the environment
	if err := configure(); err != nil {
		return err
	}
	if err := loadModules(modules); err != nil {
		return err
	}
	port, err := openPort()
	if err != nil {
		return err
	}
	const upToWarnings = "5" // the console is slow
	if err := os.WriteFile("/proc/sys/kernel/printk", []byte(upToWarnings), 0); err != nil {
		return err
	}

	steps := gob.NewDecoder(port)
	host := gob.NewEncoder(port)
	var last wire.Result // empty in the first frame, which reports that the VM has booted
	for {
		if err := host.Encode(wire.Frame{Result: last, Clock: clock()}); err != nil {
			return err
		}
		var step wire.Step
		if err := steps.Decode(&step); err != nil {
			return fmt.Errorf("waiting for the host: %w", err)
		}
		last = runStep(host, step)
		last.Name = step.Name
	}
}

// loadModules loads ip_vs, its schedulers, the drivers for the virtio-serial port and further modules, with their
// dependencies. It leaves out the FTP helper and the SIP engine, because they'd hide whether haldir loads them and the
// conntrack modules that they bring along.
func loadModules(further []string) error {
	args := append([]string{"-a", "virtio_pci", "virtio_console", "ip_vs"}, further...)
	files, _ := filepath.Glob("/lib/modules/*/kernel/net/netfilter/ipvs/*.ko") // fails only for an invalid pattern
	for _, file := range files {
		module := strings.TrimSuffix(filepath.Base(file), ".ko")
		if module != "ip_vs_ftp" && module != "ip_vs_pe_sip" {
			args = append(args, module)
		}
	}
	if out, err := exec.Command("/sbin/modprobe", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("loading kernel modules: %w: %s", err, out)
	}
	return nil
}

// clock returns the time since the kernel started.
func clock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	return time.Duration(now.Nano())
}

// configure sets the host name, the limit of open files and the loopback interface. It also sets the environment for
// all programs, replacing the variables that the kernel derived from its command line.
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

	const maxOpenFiles = 1 << 16
	openFiles := unix.Rlimit{Cur: maxOpenFiles, Max: maxOpenFiles}
	release := unix.ByteSliceToString(name.Release[:])
	os.Clearenv()
	hostnameErr := unix.Sethostname([]byte("guest"))
	limitErr := unix.Setrlimit(unix.RLIMIT_NOFILE, &openFiles)
	return errors.Join(
		os.NewSyscallError("sethostname", hostnameErr),
		os.NewSyscallError("setrlimit", limitErr),
		os.Setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
		os.Setenv("HOME", "/root"),
		os.Setenv(wire.MarkVariable, release),
	)
}

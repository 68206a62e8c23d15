package guest_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// programVariable makes this test binary run one of the programs below. The steps in the guest set it.
const programVariable = "GUEST_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	if name := os.Getenv(programVariable); name != "" {
		run := programs[name]
		os.Exit(run())
	}
	goleak.VerifyTestMain(m)
}

var programs = map[string]func() int{
	"true":      func() int { return 0 },
	"three":     func() int { return 3 },
	"ipvs":      func() int { return show("/proc/net/ip_vs") },
	"cpus":      func() int { return show("/sys/devices/system/cpu/online") },
	"cpuinfo":   func() int { return show("/proc/cpuinfo") },
	"file":      func() int { return show("testdata/sub/file") },
	"modules":   func() int { return show("/proc/modules") },
	"terminal":  terminal,
	"streams":   streams,
	"much":      much,
	"suicide":   suicide,
	"forever":   forever,
	"orphan":    orphan,
	"processes": processes,
	"variables": variables,
	"links":     links,
	"modprobe":  modprobe,
	"panic":     panicKernel,
	"metronome": metronome,
}

func show(file string) int {
	text, err := os.ReadFile(file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	os.Stdout.Write(text)
	return 0
}

func streams() int {
	fmt.Print("\x1b[1;32mgreen\x1b[0m\r\nbar 10%\rbar 99%\r\x00\xff")
	fmt.Fprint(os.Stderr, "warning\n")
	return 0
}

func terminal() int {
	fmt.Println(guest.TerminalOf(os.Stdout), guest.TerminalOf(os.Stdin))
	fmt.Fprintln(os.Stderr, "warning")
	return 0
}

const muchLines = 100_000

func much() int {
	var b bytes.Buffer
	for i := range muchLines {
		fmt.Fprintf(&b, "line %d\n", i)
	}
	os.Stdout.Write(b.Bytes())
	return 0
}

func suicide() int {
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {}
}

func forever() int {
	for {
		_ = syscall.Pause()
	}
}

// orphan exits with two child processes left: one that runs forever in its own session and keeps stdout
// open, and one that may become a zombie.
func orphan() int {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{programVariable + "=forever"}
	cmd.Stdout = os.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 1
	}
	child := exec.Command("/proc/self/exe")
	child.Env = []string{programVariable + "=true"}
	if err := child.Start(); err != nil {
		return 1
	}
	fmt.Println("left", cmd.Process.Pid > 1)
	return 0
}

// processes prints the parent and the state of all processes except kernel threads.
func processes() int {
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, stat := range stats {
		text, err := os.ReadFile(stat)
		if err != nil {
			continue
		}
		name, rest, _ := strings.Cut(string(text), ") ")
		fields := strings.Fields(rest)
		state, parent := fields[0], fields[1]
		pid, _, _ := strings.Cut(name, " ")
		const kthreadd = "2" // the parent of all kernel threads
		if pid == kthreadd || parent == kthreadd {
			continue
		}
		const zombie = "Z"
		if state != zombie {
			state = "alive"
		}
		fmt.Println(parent, state)
	}
	return 0
}

func variables() int {
	release, inside := guest.Inside()
	onCloudKernel := inside && strings.Contains(release, "cloud")
	needsGuest := guest.Needed(context.Background())
	fmt.Println(os.Getenv("COMMON"), os.Getenv("NO_COLOR"), os.Getenv("HOME"), onCloudKernel, needsGuest)
	return 0
}

// links adds interfaces and a queueing discipline whose modules the kernel must load on demand.
func links() int {
	all := []netlink.Link{
		&netlink.Dummy{Name: "d0"},
		&netlink.Veth{Name: "v0", PeerName: "v1"},
		&netlink.Bridge{Name: "b0"},
		&netlink.Iptun{Name: "t0", Local: []byte{127, 0, 0, 1}, Remote: []byte{127, 0, 0, 2}},
	}
	for _, link := range all {
		if err := netlink.LinkAdd(link); err != nil {
			fmt.Println("adding", link.Attrs().Name, err)
			return 1
		}
	}
	v0, err := netlink.LinkByName("v0")
	if err == nil {
		root := netlink.QdiscAttrs{
			LinkIndex: v0.Attrs().Index,
			Handle:    netlink.MakeHandle(1, 0),
			Parent:    netlink.HANDLE_ROOT,
		}
		netem := netlink.NewNetem(root, netlink.NetemQdiscAttrs{Latency: 1000})
		err = netlink.QdiscAdd(netem)
	}
	fmt.Println("added", err)
	lo, err := netlink.LinkByName("lo")
	up := err == nil && lo.Attrs().RawFlags&unix.IFF_UP != 0
	fmt.Println("lo is up", up)
	return 0
}

func modprobe() int {
	out, err := exec.Command("/sbin/modprobe", "-a", "sch_netem", "nf_tables", "nft_chain_nat").CombinedOutput()
	fmt.Printf("%s%v\n", out, err)
	return 0
}

func panicKernel() int {
	if err := os.WriteFile("/proc/sysrq-trigger", []byte("c"), 0); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	select {}
}

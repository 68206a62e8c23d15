package facts

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// Process is a process that has listening TCP sockets.
type Process struct {
	Listens []netip.AddrPort // where its sockets are bound
	Stopped bool             // a signal or a debugger has suspended it
}

// firstFiles is how many of each process's open files ListeningProcesses looks at. A proxy may have a million, but it
// opens its listening sockets before it has any connections.
const firstFiles = 1024

// ListeningProcesses returns the processes that listen on TCP ports in the caller's network namespace, as far as this
// user is allowed to see them. It leaves out systemd, which holds the sockets of unrelated services.
func ListeningProcesses() (all []Process) {
	sockets, _ := waitingSockets("tcp") // after an error, no process is known
	bound := make(map[string]netip.AddrPort, len(sockets))
	for _, s := range sockets {
		bound["socket:["+s.inode+"]"] = s.at
	}
	for _, folder := range processes() {
		listens := listenersOf(folder, bound)
		if len(listens) == 0 {
			continue
		}
		stat, _ := os.ReadFile(filepath.Join(folder, "stat")) // the process may have exited
		name, state := parseStat(string(stat))
		if name != "systemd" {
			all = append(all, Process{Listens: listens, Stopped: state == "T" || state == "t"})
		}
	}
	return all
}

// listenersOf returns the addresses of the sockets in bound that the process with the given /proc/PID directory has
// open. bound is keyed by the target of the file descriptor's link.
func listenersOf(folder string, bound map[string]netip.AddrPort) (all []netip.AddrPort) {
	files, err := os.Open(filepath.Join(folder, "fd"))
	if err != nil {
		return nil
	}
	defer func() { _ = files.Close() }()
	numbers, _ := files.Readdirnames(firstFiles) // the kernel lists them in ascending order
	for _, number := range numbers {
		target, _ := os.Readlink(filepath.Join(files.Name(), number))
		if at, listens := bound[target]; listens {
			all = append(all, at)
		}
	}
	return all
}

// parseStat parses the start of /proc/PID/stat, which is "PID (NAME) STATE". The name may contain any character.
func parseStat(stat string) (name, state string) {
	head, tail, found := strings.CutLast(stat, ") ")
	if !found {
		return "", ""
	}
	_, name, _ = strings.Cut(head, "(")
	state, _, _ = strings.Cut(tail, " ")
	return name, state
}

package facts

import (
	"cmp"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Server is a listening socket and the process that owns it. It's a TCP socket unless it comes from UDPServers.
type Server struct {
	Program string // the process name; empty if this user isn't allowed to see it
	At      netip.AddrPort
}

// Accepts reports whether the server's socket accepts connections to the local address a, because it's bound either to
// that address or to a wildcard that covers it.
func (s Server) Accepts(a netip.Addr) bool {
	at := s.At.Addr()
	anyAddress := at == netip.IPv6Unspecified() // :: also accepts IPv4
	anyIPv4 := at == netip.IPv4Unspecified() && a.Is4()
	return at == a || anyAddress || anyIPv4
}

// Servers returns the listening TCP sockets in the caller's network namespace with their process names, sorted by port.
func Servers() ([]Server, error) { return serversOf("tcp", processes()) }

// UDPServers is like Servers, but returns the unconnected UDP sockets.
func UDPServers() ([]Server, error) { return serversOf("udp", processes()) }

// processes returns the /proc directory of every running process.
func processes() []string {
	folders, _ := filepath.Glob("/proc/[1-9]*") // fails only for an invalid pattern
	return folders
}

// PublishedPorts returns the TCP sockets that docker-proxy listens on, which are the ports that Docker publishes for
// containers.
func PublishedPorts() ([]Server, error) {
	const program = "docker-proxy"
	proxies := slicesx.Filter(processes(), func(folder string) bool {
		comm, _ := os.ReadFile(filepath.Join(folder, "comm")) // the process may have exited
		return strings.TrimSpace(string(comm)) == program
	})
	if len(proxies) == 0 {
		return nil, nil
	}
	// In the sandbox, we may read their command lines but not their descriptors.
	named := make(map[string]bool)
	for _, folder := range proxies {
		line, _ := os.ReadFile(filepath.Join(folder, "cmdline"))
		_, rest, _ := strings.Cut(string(line), "\x00-host-port\x00")
		port, _, _ := strings.Cut(rest, "\x00")
		named[port] = named[port] || strings.Contains(string(line), "\x00-proto\x00tcp\x00")
	}
	servers, err := serversOf("tcp", proxies)
	for i, s := range servers {
		if named[strconv.Itoa(int(s.At.Port()))] {
			servers[i].Program = program
		}
	}
	return slicesx.Filter(servers, func(s Server) bool { return s.Program == program }), err
}

// IsPublished reports whether a port is known to be among the PublishedPorts.
func IsPublished(port uint16) bool {
	published, _ := PublishedPorts()
	return slices.ContainsFunc(published, func(s Server) bool { return s.At.Port() == port })
}

// serversOf returns the listening sockets of a protocol, sorted by port. It only looks for their owners in the given
// /proc/PID directories, so other sockets have an empty Program.
func serversOf(protocol string, folders []string) ([]Server, error) {
	sockets, err := waitingSockets(protocol)
	if err != nil {
		return nil, err
	}
	owners := socketOwners(sockets, folders)
	servers := slicesx.Map(sockets, func(s socket) Server {
		return Server{Program: owners[s.inode], At: s.at}
	})
	slices.SortFunc(servers, func(a, b Server) int {
		return cmp.Or(
			cmp.Compare(a.At.Port(), b.At.Port()),
			a.At.Compare(b.At),
			strings.Compare(a.Program, b.Program),
		)
	})
	return slices.Compact(servers), nil
}

// maxProgramName is the length to which we truncate a process name.
const maxProgramName = 64

// firstDescriptors is how many descriptors of each process socketOwners reads before it reads all of them.
const firstDescriptors = 256

// socketOwners maps the inodes of sockets to the name of a process that has the socket open, searching the given
// /proc/PID directories. It skips processes that have exited or that this user isn't allowed to read.
//
// A busy proxy has a descriptor for every connection, but it opened its listening sockets before those. So the search
// starts with the lowest descriptors of every process, and ends as soon as all owners are known.
func socketOwners(sockets []socket, folders []string) map[string]string {
	missing := make(map[string]string) // inodes, by the target of their link in /proc/PID/fd
	for _, s := range sockets {
		if s.inode != "" && s.inode != "0" {
			missing["socket:["+s.inode+"]"] = s.inode
		}
	}
	owners := make(map[string]string)
	const allDescriptors = 0
	for _, limit := range []int{firstDescriptors, allDescriptors} {
		// Process 1 comes last, because it also has the sockets that it has opened for a service.
		for _, folder := range slices.Backward(folders) {
			if len(missing) == 0 {
				return owners
			}
			for _, descriptor := range descriptorsOf(folder, limit) {
				target, _ := os.Readlink(filepath.Join(folder, "fd", descriptor))
				inode, wanted := missing[target]
				if !wanted {
					continue
				}
				comm, err := os.ReadFile(filepath.Join(folder, "comm"))
				if err != nil {
					break
				}
				untrusted := strings.TrimSpace(string(comm)) // any user can choose a process name
				owners[inode] = safetext.Line(untrusted, maxProgramName)
				delete(missing, target)
			}
		}
	}
	return owners
}

// descriptorsOf returns up to limit of the lowest descriptors in a /proc/PID directory, or all of them if limit is 0.
func descriptorsOf(folder string, limit int) []string {
	dir, err := os.Open(filepath.Join(folder, "fd"))
	if err != nil {
		return nil
	}
	defer func() { _ = dir.Close() }()
	names, _ := dir.Readdirnames(limit) // the process may have exited
	return names
}

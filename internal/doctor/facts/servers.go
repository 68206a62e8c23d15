package facts

import (
	"cmp"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Server is a program that accepts TCP connections, unless it comes from UDPServers.
type Server struct {
	Program string // its name in the kernel; empty if this user may not see it
	At      netip.AddrPort
}

// Accepts reports whether a connection to an address of this host reaches the server.
func (s Server) Accepts(a netip.Addr) bool {
	at := s.At.Addr()
	anyAddress := at == netip.IPv6Unspecified() // :: also accepts IPv4
	anyIPv4 := at == netip.IPv4Unspecified() && a.Is4()
	return at == a || anyAddress || anyIPv4
}

// Servers returns the servers in the caller's network namespace, sorted by port.
func Servers() ([]Server, error) { return serversOf("tcp", processes()) }

// UDPServers is like Servers for the programs that wait for UDP datagrams.
func UDPServers() ([]Server, error) { return serversOf("udp", processes()) }

// processes returns the folder of each process.
func processes() []string {
	folders, _ := filepath.Glob("/proc/[1-9]*") // fails only for an invalid pattern
	return folders
}

// PublishedPorts returns the sockets at which Docker accepts connections for the ports of containers.
func PublishedPorts() ([]Server, error) {
	const program = "docker-proxy"
	proxies := slicesx.Filter(processes(), func(folder string) bool {
		comm, _ := os.ReadFile(filepath.Join(folder, "comm")) // the process may have ended
		return strings.TrimSpace(string(comm)) == program
	})
	if len(proxies) == 0 {
		return nil, nil
	}
	servers, err := serversOf("tcp", proxies)
	return slicesx.Filter(servers, func(s Server) bool { return s.Program == program }), err
}

// serversOf is like Servers, but names only the programs of the processes with these folders.
func serversOf(protocol string, folders []string) ([]Server, error) {
	sockets, err := waitingSockets(protocol)
	if err != nil {
		return nil, err
	}
	owners := socketOwners(folders)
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

// maxProgramName limits the length of the name of a process.
const maxProgramName = 64

// socketOwners returns the name of a process for each socket, by inode. It omits processes that have ended or
// that this user may not read.
func socketOwners(folders []string) map[string]string {
	owners := make(map[string]string)
	for _, folder := range folders {
		name := ""
		files, _ := os.ReadDir(filepath.Join(folder, "fd"))
		for _, file := range files {
			target, _ := os.Readlink(filepath.Join(folder, "fd", file.Name()))
			inode, isSocket := strings.CutPrefix(target, "socket:[")
			if !isSocket {
				continue
			}
			if name == "" {
				comm, err := os.ReadFile(filepath.Join(folder, "comm"))
				if err != nil {
					break
				}
				untrusted := strings.TrimSpace(string(comm)) // any user can choose it
				name = safetext.Line(untrusted, maxProgramName)
			}
			owners[strings.TrimSuffix(inode, "]")] = name
		}
	}
	return owners
}

package examples

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// These scripts stand in for programs that need an SSH server or a real account. ssh sends its destination, command and
// input to the test, which answers with the exit status and the output.
const (
	ssh = `#!/bin/bash
[ "$1" != -t ] || shift
exec 3<>/dev/tcp/127.0.0.1/22 || exit 255
echo "$1 $(printf %s "${*:2}" | base64 -w 0) $(base64 -w 0)" >&3
read -r status <&3
cat <&3
exit "$status"
`
	scp = `#!/bin/bash
target=$2
[ ! -d "$target" ] || target+=/${1##*/}
ssh "${1%%:*}" cat "${1#*:}" </dev/null >"$target"
`
	sudo = `#!/bin/sh
exec setpriv --reuid 0 --regid 0 --clear-groups "$@"
`
)

// asAdmin runs a command as an ordinary user, who only keeps the capabilities that the stand-in for sudo needs.
const asAdmin = "cd /run/admin; setpriv --reuid 1000 --regid 1000 --clear-groups " +
	"--inh-caps +setuid,+setgid --ambient-caps +setuid,+setgid bash -c "

// installSSH lets the site's machines reach each other as admin, but not as root. Add all machines first.
func (s *site) installSSH() {
	for name, h := range s.hosts {
		if name != h.name { // a real server's address
			continue
		}
		for program, text := range map[string]string{"ssh": ssh, "scp": scp, "sudo": sudo} {
			h.Write("/usr/local/sbin/"+program, text, 0o755)
		}
		h.run("install -d -o 1000 /run/admin")
		listener := h.Listen("127.0.0.1:22")
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				s.serveSSH(conn)
			}
		}()
	}
}

func (s *site) serveSSH(conn net.Conn) {
	defer conn.Close()
	request, _ := bufio.NewReader(conn).ReadString('\n') // an incomplete one is refused below
	destination, rest, _ := strings.Cut(strings.TrimSuffix(request, "\n"), " ")
	encoded, input, _ := strings.Cut(rest, " ")
	command, err := base64.StdEncoding.DecodeString(encoded)
	name, isAdmin := strings.CutPrefix(destination, "admin@")
	h, found := s.hosts[name]
	if err != nil || !isAdmin || !found {
		fmt.Fprintf(conn, "255\n%s: Permission denied\n", destination)
		return
	}
	out, err := h.Try("echo " + quoted(input) + " | base64 -d | { " + asAdmin + quoted(string(command)) + "; }")
	fmt.Fprintf(conn, "%d\n%s\n", testsite.ExitStatus(err), out)
}

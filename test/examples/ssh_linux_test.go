package examples

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"os/exec"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// These scripts stand in for programs that need an SSH server or a real account. ssh sends its destination, command and
// input to the test, which answers with each line of output as it appears, and then with the exit status.
const (
	ssh = `#!/bin/bash
[ "$1" != -t ] || { shift; exec </dev/null; }
[[ $1 == *@* || $UID == 0 ]] || set -- "admin@$1" "${@:2}"
exec 3<>/dev/tcp/127.0.0.1/22 || exit 255
echo "$1 $(printf %s "${*:2}" | base64 -w 0) $(base64 -w 0)" >&3
while IFS= read -r line <&3; do
	[[ $line == '>'* ]] || exit "$line"
	printf '%s\n' "${line:1}"
done
exit 255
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
	for _, h := range s.hosts {
		h.installSSH()
	}
}

func (h host) installSSH() {
	for program, text := range map[string]string{"ssh": ssh, "scp": scp, "sudo": sudo} {
		h.Write("/usr/local/sbin/"+program, text, 0o755)
	}
	h.run("install -d -o 1000 /run/admin")
	listener := h.Listen("127.0.0.1:22")
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go h.site.serveSSH(conn)
		}
	}()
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
		fmt.Fprintf(conn, ">%s: Permission denied\n255\n", destination)
		return
	}
	argv := append(h.Enter(), "bash", "-c", "exec 2>&1; "+asAdmin+quoted(string(command)))
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.Stdin = base64.NewDecoder(base64.StdEncoding, strings.NewReader(input))
	output, err := cmd.StdoutPipe()
	if err != nil || cmd.Start() != nil {
		return // ssh exits with 255
	}
	for lines := bufio.NewScanner(output); err == nil && lines.Scan(); {
		_, err = fmt.Fprintf(conn, ">%s\n", lines.Text())
	}
	_ = output.Close() // like sshd, tell the command if the client has stopped reading
	fmt.Fprintln(conn, testsite.ExitStatus(cmd.Wait()))
}

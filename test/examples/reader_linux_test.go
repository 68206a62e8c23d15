package examples

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	// prompt matches a command with the machines that run it, as "lvs1,lvs2# haldir status".
	prompt = regexp.MustCompile(`^([a-z][a-z0-9,]*)# +(.*)`)
	// fileHeading matches the first line of a file, as "# /etc/haldir/haldir.toml on lvs1, lvs2 and rs1".
	fileHeading = regexp.MustCompile(`^# (/\S+) on (.*)`)
	// editHeading matches the first line of keys for a table, as "# in [[vrrp]] of /etc/haldir/haldir.toml on lvs1".
	editHeading = regexp.MustCompile(`^# in (\S+) of (/\S+) on (.*)\n`)
	// appendHeading matches the first line of tables to add, as "# at the end of /etc/haldir/haldir.toml on lvs1".
	appendHeading = regexp.MustCompile(`^# at the end of (/\S+) on (.*)\n`)
	// readOnly matches commands that are harmless to repeat. Like a reader, the test repeats them until the output is right.
	readOnly = regexp.MustCompile(`^(curl|promtool query|ip -brief|ip route (get|show)|ss|dig|ping|conntrackd -e|` +
		`haldir (token|check|status|arp|connections|doctor|events|trace|realserver (status|verify)))\b`)
	// varying matches the parts of an output that differ between runs.
	varying = regexp.MustCompile(`\b(` + anyMAC + `|` + anyTime + `|` + anyClientPort + `|` + anyDuration + `)\b`)
)

const (
	anyMAC        = `\w\w(:\w\w){5}`
	anyTime       = `\d\d:\d\d:\d\d(\.\d+)?`
	anyClientPort = `\d{5}`
	anyDuration   = `(\d[\d.]* ?(µs|ms|s|m))+`
)

// follow does what a page tells its reader to do: it writes the files and runs the commands, in their order.
// That includes the steps that haldir init prints.
// Commands without a prompt, and the section about IPv6, are left to other tests.
func (s *site) follow(page string) {
	s.Helper()
	for _, b := range testenv.Blocks(s, page) {
		if steps := s.stepsDueBefore(b); len(steps) > 0 {
			s.hosts["web1"].followSteps(steps)
		}
		forThisSite := s.variant == "" || b.IsFor(s.variant)
		if forThisSite && !b.IsForIPv6() {
			s.followBlock(b)
		}
	}
}

func (s *site) followBlock(b testenv.Block) {
	s.Helper()
	if m := fileHeading.FindStringSubmatch(b.Text); m != nil {
		path, machines := m[1], m[2]
		for _, h := range s.hostsNamed(machines) {
			h.shell.Write(path, b.Text, 0o644)
		}
	} else if m := editHeading.FindStringSubmatch(b.Text); m != nil {
		heading, table, path, machines := m[0], m[1], m[2], m[3]
		for _, h := range s.hostsNamed(machines) {
			h.setKeys(path, table, strings.TrimPrefix(b.Text, heading))
		}
	} else if m := appendHeading.FindStringSubmatch(b.Text); m != nil {
		heading, path, machines := m[0], m[1], m[2]
		for _, h := range s.hostsNamed(machines) {
			h.run("printf '\\n%s' " + quoted(strings.TrimPrefix(b.Text, heading)) + " >>" + path)
		}
	} else if b.Language == "console" {
		s.play(b.Text)
	} else if !b.IsCommands() && !b.Untested() {
		s.Fatalf("line %d: this block is neither a file nor commands", b.Line)
	}
}

// setKeys edits a file of TOML. Each line replaces the key of its name, or is added to the table.
func (h host) setKeys(path, table, lines string) {
	h.site.Helper()
	file := h.run("cat "+path) + "\n"
	for line := range strings.Lines(lines) {
		key, _, _ := strings.Cut(line, " ")
		if strings.Contains(file, "\n"+key+" ") {
			file = testenv.WithKeys(h.site, file, line)
		} else {
			file = strings.Replace(file, table+"\n", table+"\n"+line, 1)
		}
	}
	h.run("printf %s " + quoted(file) + " >" + path) // keeps the mode of the file
}

// quoted returns a text as one word for a shell.
func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// hostsNamed returns the machines of a list such as "lvs1, lvs2 and rs1".
func (s *site) hostsNamed(list string) (hosts []host) {
	separator := regexp.MustCompile(`, ?| and `)
	for _, name := range separator.Split(list, -1) {
		h, found := s.hosts[name]
		if !found {
			s.Fatalf("there is no machine %q", name)
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// play runs the commands of a block with prompts. The lines after a command are its expected output.
func (s *site) play(block string) {
	s.Helper()
	lines := strings.Split(strings.TrimSpace(block), "\n")
	for len(lines) > 0 {
		m := prompt.FindStringSubmatch(lines[0])
		if m == nil {
			s.Fatalf("%q has no prompt", lines[0])
		}
		machines, command := m[1], m[2]
		nextPrompt := 1
		for nextPrompt < len(lines) && !prompt.MatchString(lines[nextPrompt]) {
			nextPrompt++
		}
		output := lines[1:nextPrompt]
		for _, h := range s.hostsNamed(machines) {
			switch {
			case command == "reboot":
				h.reboot()
			case strings.HasPrefix(command, "haldir join "):
				h.expect(strings.Replace(command, "TOKEN", s.token, 1), output)
			case strings.HasPrefix(command, "haldir init "):
				s.printed = h.runLogged(command)
			default:
				h.expect(command, output)
			}
		}
		lines = lines[nextPrompt:]
	}
}

// asOnTerminal stops curl from mixing a progress meter into its output, and from using a proxy of the environment.
const asOnTerminal = `set -o pipefail; curl() { command curl --no-progress-meter --noproxy '*' "$@"; }; `

// expect runs a command, whose output must have the given lines. If there are none, it must succeed.
func (h host) expect(command string, want []string) {
	h.site.Helper()
	start := time.Now()
	description := "success, or the lines\n" + strings.Join(want, "\n")
	h.repeatUntil(asOnTerminal+command, description, func(out string, err error) bool {
		good := err == nil
		if len(want) > 0 {
			good = len(missingLines(out, want)) == 0
		}
		if good {
			if m := invitation.FindStringSubmatch(out); m != nil {
				h.site.token = m[3]
			}
			h.site.Logf("%s# %s (%.1f s)\n%s", h.name, command, time.Since(start).Seconds(), out)
		} else if !readOnly.MatchString(command) {
			h.site.Fatalf("%s# %s: %v, want %q, got\n%s", h.name, command, err, want, out)
		}
		return good
	})
}

// missingLines returns the wanted lines that an output lacks. It ignores their order, the width of spaces, and the
// parts that vary. In a wanted line, … stands for any text.
func missingLines(out string, want []string) (missing []string) {
	essence := func(line string) string {
		singleSpaced := strings.Join(strings.Fields(line), " ")
		return varying.ReplaceAllString(singleSpaced, "~")
	}
	got := strings.Split(out, "\n")
	for _, line := range want {
		if line == "" || line == "…" {
			continue
		}
		literal := regexp.QuoteMeta(essence(line))
		withWildcards := strings.ReplaceAll(literal, "…", ".*")
		pattern := regexp.MustCompile("^" + withWildcards + "$")
		matches := func(printed string) bool { return pattern.MatchString(essence(printed)) }
		i := slices.IndexFunc(got, matches)
		if i < 0 {
			missing = append(missing, line)
		} else {
			got = slices.Delete(got, i, i+1)
		}
	}
	return missing
}

// systemctl stands in for systemd, which cannot run in the guest. It runs the ExecStart line of a unit in /etc/units.
const systemctl = `#!/bin/bash
unit=${!#} # the last argument
case $1 in enable | disable | start | stop | restart) ;; *) exit 2 ;; esac
[[ $1 == @(enable|disable) && $2 != --now ]] && exit
if [[ $1 == @(disable|stop|restart) ]] && [ -s /run/$unit.main ]; then
	read -r pid </run/$unit.main
	kill $pid
	while [ -e /proc/$pid ]; do sleep 0.3; done
	: >/run/$unit.main
fi
[[ $1 == disable && $unit == haldir-realserver ]] && exec haldir realserver remove # as its ExecStopPost does
[[ $1 == @(disable|stop) ]] && exit
[[ -s /run/$unit.main ]] && exit # it runs already
while IFS== read -r key command; do
	[ "$key" = ExecStart ] || continue
	eval "exec ${command#/usr/sbin/}" >>/run/services.log 2>&1 </dev/null &
	echo $! >/run/$unit.main
done </etc/units/$unit.service
`

// server adds a machine that has systemctl, with the units of haldir and of the web servers.
func (s *site) server(name string) host {
	h := s.host(name)
	h.installUnits()
	s.Cleanup(func() {
		if s.Failed() {
			out, _ := h.Try("tail -n 25 /run/services.log")
			s.Logf("%s:\n%s", name, out)
		}
	})
	return h
}

func (h host) installUnits() {
	s := h.site
	h.Write("/usr/local/sbin/systemctl", systemctl, 0o755)
	files := map[string]string{
		"/etc/units/haldir.service":            testenv.Page(s, "etc/systemd/haldir.service"),
		"/etc/units/haldir-realserver.service": testenv.Page(s, "etc/systemd/haldir-realserver.service"),
		"/etc/units/haproxy.service":           "ExecStart=haproxy -db -f /etc/haproxy/haproxy.cfg\n",
		"/etc/units/nginx.service":             "ExecStart=nginx -g 'daemon off;'\n",
		"/etc/units/prometheus.service":        "ExecStart=prometheus --config.file=/etc/prometheus/prometheus.yml\n",
		"/var/lib/nginx/.keep":                 "",
		"/var/log/nginx/error.log":             "",
	}
	for path, text := range files {
		h.Write(path, text, 0o644)
	}
}

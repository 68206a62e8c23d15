package keepalived

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// errNotNumeric means that a table contains host names or port names instead of numbers.
var errNotNumeric = errors.New("not numeric: save the table with ipvsadm-save -n")

// ImportIPVS translates a table that ipvsadm-save or ipvsadm -S has written. It translates each service like a
// virtual_server of keepalived.
func ImportIPVS(name string, table io.Reader) (*Result, error) {
	data, err := readLimited(table)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", name, err)
	}
	lines, err := decode(name, data)
	if err != nil {
		return nil, err
	}
	t := &translator{notes: &notes{}}
	var services []*statement
	serviceByKey := map[string]*statement{}
	var firstNameErr error // of the first line with a name instead of a number
	for i, text := range lines {
		at := Place{name, i + 1}
		words, _ := command(uncomment(text)) // parseIPVSLine reports a word that makes no sense
		if len(words) > 0 && strings.HasSuffix(words[0], "ipvsadm") {
			words = words[1:]
		}
		if len(words) == 0 {
			continue
		}
		s, service, err := parseIPVSLine(at, words)
		switch {
		case err != nil:
			t.notes.todo(at, text, "%v", err)
			if errors.Is(err, errNotNumeric) && firstNameErr == nil {
				firstNameErr = fmt.Errorf("%v: %w", at, err)
			}
		case s.name == "virtual_server":
			serviceByKey[service] = s
			services = append(services, s)
		case serviceByKey[service] == nil:
			t.notes.todo(at, text, "there is no such service before this line")
		default:
			serviceByKey[service].block = append(serviceByKey[service].block, s)
			if s.get("weight").arg(0) == "0" {
				t.notes.todo(at, s.arg(0),
					"has weight 0, so it never gets clients: "+
						"if it was only down or drained when the table was saved, set its usual weight")
			}
		}
	}
	if len(services) == 0 {
		if slices.ContainsFunc(lines, isLdirectordService) {
			return nil, fmt.Errorf("%s: %w", name, errLdirectord)
		}
		if firstNameErr != nil {
			return nil, firstNameErr
		}
		return nil, fmt.Errorf(
			"%s: not a table saved by ipvsadm-save: it has no line such as -A -t 192.0.2.100:80 -s wlc", name)
	}

	for _, s := range services {
		t.virtualServer(s)
	}
	t.nameServices()
	t.assignAddresses()
	t.notes.todo(Place{File: name}, "health checks",
		"are not part of the table: "+
			"add a [service.check] to each service, otherwise its real servers are always in the pool")
	blocks := merge([]*translator{t}, nil, t.notes)
	return finish("ipvsadm", name, blocks, t.notes)
}

// longOptions maps the long options of ipvsadm to their short forms.
var longOptions = map[string]string{
	"--add-service":    "-A",
	"--add-server":     "-a",
	"--tcp-service":    "-t",
	"--udp-service":    "-u",
	"--fwmark-service": "-f",
	"--scheduler":      "-s",
	"--persistent":     "-p",
	"--netmask":        "-M",
	"--real-server":    "-r",
	"--gatewaying":     "-g",
	"--ipip":           "-i",
	"--masquerading":   "-m",
	"--weight":         "-w",
	"--u-threshold":    "-x",
	"--l-threshold":    "-y",
	"--ops":            "-o",
	"--sched-flags":    "-b",
	"--ipv6":           "-6",
}

// optionKeywords maps the ipvsadm options that take a value to keepalived keywords.
var optionKeywords = map[string]string{
	"-s":   "lvs_sched",
	"-M":   "persistence_granularity",
	"--pe": "persistence_engine",
	"-w":   "weight",
	"-x":   "uthreshold",
	"-y":   "lthreshold",
}

// The ipvsadm options that select a forwarding method or a protocol, with keepalived's names for these.
var (
	optionMethods   = map[string]string{"-g": "DR", "-i": "TUN", "-m": "NAT"}
	optionProtocols = map[string]string{"-t": "TCP", "-u": "UDP", "--sctp-service": "SCTP"}
)

// parseIPVSLine translates the options of one line, short or long, to a virtual_server or real_server. It also returns
// the service that the line names.
func parseIPVSLine(at Place, words queue) (s *statement, service string, err error) {
	s = &statement{Place: at}
	add := func(name string, args ...string) {
		s.block = append(s.block, &statement{Place: at, name: name, args: args})
	}
	var listen, real []string
	method := []string{"DR"}
	for len(words) > 0 && err == nil {
		word := words.next()
		option := cmp.Or(longOptions[word], word)
		switch option {
		case "-A":
			s.name = "virtual_server"
		case "-a":
			s.name = "real_server"
		case "-g", "-i", "-m":
			method[0] = optionMethods[option]
		case "-o":
			add("ops")
		case "-6": // nothing to translate
		case "--tun-nocsum", "--tun-csum", "--tun-remcsum":
			method = append(method, strings.TrimPrefix(option, "--tun-"))
		case "--tun-type", "--tun-port":
			keyword := strings.TrimPrefix(option, "--tun-")
			method = append(method, keyword, words.next())
		case "-f":
			mark := words.next()
			service = "mark " + mark
			listen = []string{"fwmark", mark}
		case "-t", "-u", "--sctp-service":
			protocol := optionProtocols[option]
			add("protocol", protocol)
			service = protocol + " " + words.peek()
			listen, err = endpoint(words.next())
		case "-r":
			real, err = endpoint(words.next())
		case "-p":
			seconds := "300"
			if _, err := strconv.Atoi(words.peek()); err == nil { // the time is optional
				seconds = words.next()
			}
			add("persistence_timeout", seconds)
		case "-b":
			for flag := range strings.SplitSeq(words.next(), ",") {
				add(flag)
			}
		default:
			if optionKeywords[option] == "" {
				return nil, "", fmt.Errorf("%s is not an option of ipvsadm-save", shorten(option))
			}
			add(optionKeywords[option], words.next())
		}
	}

	hasBothEnds := listen != nil && real != nil
	switch {
	case err != nil:
		return nil, "", err
	case s.name == "virtual_server" && listen != nil:
		s.args = listen
	case s.name == "real_server" && hasBothEnds:
		s.args = real
		add("lvs_method", method...)
	default:
		return nil, "", errors.New("neither a service (-A) nor a real server (-a)")
	}
	return s, service, nil
}

// endpoint splits text into an address and a port. The port is optional.
func endpoint(text string) ([]string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.Trim(text, "[]")
	}
	_, hostErr := netip.ParseAddr(host)
	_, portErr := strconv.Atoi(cmp.Or(port, "0"))
	if hostErr != nil || portErr != nil {
		return nil, fmt.Errorf("%s: %w", shorten(text), errNotNumeric)
	}
	return []string{host, port}, nil
}

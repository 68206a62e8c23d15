// Package firewall finds the commands that make the firewall of this host accept packets.
package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Path is where packets between nodes pass the firewall of this host.
type Path struct {
	Interface string
	IPv6      bool
	Out       bool // sent by this host, not received
	Forward   bool // received, and then forwarded to another host
}

// Blocker is a chain that drops packets on a Path, and the program that manages it.
type Blocker struct {
	Program             string // firewalld, ufw, nft, or one of the iptables programs
	Family, Table, Name string // identify the chain
	Zone                string // firewalld only: the option that selects the zone of the interface
	drops               dropLevel
}

// Match selects packets in the language of each program. Firewalld and UFW may be empty.
type Match struct{ NFT, IPTables, Firewalld, UFW string }

// ToPort matches packets to a port. The protocol is tcp, udp or sctp.
func ToPort(protocol string, port uint16) Match {
	return Match{
		NFT:       fmt.Sprintf("%s dport %d", protocol, port),
		IPTables:  fmt.Sprintf("-p %s --dport %d", protocol, port),
		Firewalld: fmt.Sprintf("--add-port=%d/%s", port, protocol),
		UFW:       fmt.Sprintf("to any port %d proto %s", port, protocol),
	}
}

// ToPorts matches packets to a range of ports, including both ends.
func ToPorts(protocol string, first, last uint16) Match {
	if first == last {
		return ToPort(protocol, first)
	}
	return Match{
		NFT:       fmt.Sprintf("%s dport %d-%d", protocol, first, last),
		IPTables:  fmt.Sprintf("-p %s --dport %d:%d", protocol, first, last),
		Firewalld: fmt.Sprintf("--add-port=%d-%d/%s", first, last, protocol),
		UFW:       fmt.Sprintf("to any port %d:%d proto %s", first, last, protocol),
	}
}

// FromPort matches packets from a port. Firewalld and ufw have no simple command for that.
func FromPort(protocol string, port uint16) Match {
	return Match{
		NFT:      fmt.Sprintf("%s sport %d", protocol, port),
		IPTables: fmt.Sprintf("-p %s --sport %d", protocol, port),
	}
}

// Fix is a shell command line that lets packets pass, with comments for the operator.
type Fix struct{ Commands, Comments []string }

// String returns the line, ready to paste.
func (f Fix) String() string {
	return strings.Join(append([]string{strings.Join(f.Commands, " && ")}, f.Comments...), " # ")
}

// Join combines fixes into one, without repeating a command or a comment.
func Join(fixes ...Fix) (all Fix) {
	for _, f := range fixes {
		all.Commands = slicesx.Include(all.Commands, f.Commands...)
		all.Comments = slicesx.Include(all.Comments, f.Comments...)
	}
	return all
}

// Adverts matches VRRP adverts.
var Adverts = Match{
	NFT:       fmt.Sprintf("meta l4proto %d", vrrp.Protocol),
	IPTables:  fmt.Sprintf("-p %d", vrrp.Protocol),
	Firewalld: "--add-protocol=vrrp",
	UFW:       "proto vrrp",
}

// ToAdvertGroup matches all packets to VRRP's multicast group, for a ufw that can't match the protocol.
func ToAdvertGroup(ipv6 bool) Match {
	if ipv6 {
		return Match{UFW: "to ff02::12"}
	}
	return Match{UFW: "to 224.0.0.18"}
}

// Command returns a command line that makes the chain accept packets on a path. If the program has no such command, the
// text describes the rule.
func (b Blocker) Command(p Path, accept ...Match) Fix {
	for _, m := range accept {
		if !b.hasCommand(m) {
			return Fix{Commands: []string{fmt.Sprintf("accept %s in the configuration of %s", m.NFT, b.Program)}}
		}
	}
	blockers := map[Path][]Blocker{p: {b}}
	return commandLine(blockers, accept...)
}

// SavesRules reports whether the rules from the commands for this chain survive a reboot.
func (b Blocker) SavesRules() bool { return b.Program == "firewalld" || b.Program == "ufw" }

// hasCommand reports whether the program that manages the chain has a command for a match.
func (b Blocker) hasCommand(m Match) bool {
	switch b.Program {
	case "firewalld":
		return m.Firewalld != ""
	case "ufw":
		return m.UFW != ""
	}
	return true
}

// Messages matches the status messages between the nodes, and the commands that use the pair key.
func Messages() []Match { return []Match{toDirectors("udp"), toDirectors("tcp")} }

// toDirectors matches the packets to the port on which nodes talk to each other.
func toDirectors(protocol string) Match {
	m := ToPort(protocol, peermsg.Port)
	m.UFW = fmt.Sprintf("to any port %d", peermsg.Port) // one rule for both protocols
	return m
}

// dropLevel is how much a chain drops. A higher level is stricter.
type dropLevel int

const (
	dropsNothing dropLevel = iota
	dropsSome              // packets that match a rule
	dropsAll               // all packets that no rule accepts
)

// acceptCommand returns the command that makes the chain accept the packets of one match.
func (b Blocker) acceptCommand(p Path, m Match) string {
	switch b.Program {
	case "firewalld": // a reload would drop packets for a moment, and discard the rules that are not permanent
		return fmt.Sprintf("firewall-cmd%[1]s %[2]s && firewall-cmd --permanent%[1]s %[2]s", b.Zone, m.Firewalld)
	case "ufw":
		direction := "in"
		if p.Out {
			direction = "out"
		}
		return fmt.Sprintf("ufw allow %s on %s %s", direction, p.Interface, m.UFW)
	case "nft":
		return fmt.Sprintf("nft insert rule %s %s %s %s accept", b.Family, b.Table, b.Name, m.NFT)
	}
	table := ""
	if b.Table != "" && b.Table != "filter" {
		table = " -t " + b.Table
	}
	return fmt.Sprintf("%s%s -I %s %s -j ACCEPT", b.Program, table, b.Name, m.IPTables)
}

// commandLine joins the commands for all blockers. If one blocker on a path drops everything that no rule accepts,
// commandLine leaves out the blockers on that path that drop only some packets.
func commandLine(blockers map[Path][]Blocker, accept ...Match) Fix {
	var all []string
	programs := make(map[string]bool)
	byText := func(p, q Path) int { return cmp.Compare(fmt.Sprint(p), fmt.Sprint(q)) }
	byDrops := func(b, c Blocker) int { return cmp.Compare(b.drops, c.drops) }
	for _, p := range slices.SortedFunc(maps.Keys(blockers), byText) {
		strictest := slices.MaxFunc(blockers[p], byDrops)
		for _, b := range blockers[p] {
			if b.drops < strictest.drops {
				continue
			}
			programs[b.Program] = true
			for _, m := range accept { // one call of firewall-cmd cannot add both a protocol and a port
				all = slicesx.Include(all, b.acceptCommand(p, m))
			}
		}
	}

	var comments []string
	if programs["ufw"] && slices.Contains(accept, Adverts) {
		comments = append(comments, "ufw older than 0.36.2 needs from OTHER-NODE-IP instead of proto vrrp")
	}
	delete(programs, "firewalld")
	delete(programs, "ufw")
	if len(programs) > 0 { // the other programs do not save their rules
		comments = append(comments, "also save these rules in your firewall config, or a reboot will lose them")
	}
	return Fix{Commands: all, Comments: comments}
}

package firewall

import (
	"fmt"
	"net/netip"
	"strings"
)

// Replies are the packets of real servers that this host forwards to clients.
type Replies struct {
	In, Out string       // the interfaces
	From    netip.Prefix // the servers
	Port    uint16
}

// Match matches the replies of a protocol in every state.
func (r Replies) Match(protocol string) Match {
	family := "ip"
	if r.From.Addr().Is6() {
		family = "ip6"
	}
	fromPort := FromPort(protocol, r.Port)
	return Match{
		NFT:      fmt.Sprintf("iifname %s %s saddr %s %s", r.In, family, r.From, fromPort.NFT),
		IPTables: fmt.Sprintf("-i %s -s %s %s", r.In, r.From, fromPort.IPTables),
	}
}

// RiskOfReplies returns the warning that belongs before the commands of AcceptReplies. It is empty if there is none.
func (b Blocker) RiskOfReplies() string {
	if b.Program != "firewalld" {
		return ""
	}
	return "a new policy needs a reload, which drops packets for a moment and discards rules that are not permanent, " +
		"so run this while the node is backup: "
}

// AcceptReplies returns a command line that makes the chain accept TCP replies in every state.
func (b Blocker) AcceptReplies(r Replies) Fix {
	family := "ipv4"
	if r.From.Addr().Is6() {
		family = "ipv6"
	}
	switch b.Program {
	case "ufw":
		line := fmt.Sprintf("ufw route allow in on %s out on %s from %s port %d proto tcp", r.In, r.Out, r.From, r.Port)
		return Fix{Commands: []string{line}}
	case "firewalld": // only policies apply to forwarded packets; an earlier remedy may have created this one
		zone, known := strings.CutPrefix(b.Zone, " --zone=")
		// In firewalld 1.3, a policy ignores an interface that's only in a zone because that's the default one.
		bind := fmt.Sprintf("firewall-cmd --permanent --zone=%s --add-interface=%s; ", zone, r.In)
		if !known {
			zone, bind = "ANY", ""
		}
		const onPolicy = "firewall-cmd --permanent --policy=replies "
		line := bind + "firewall-cmd --permanent --new-policy=replies || true; " + strings.Join([]string{
			onPolicy + "--add-ingress-zone=" + zone,
			onPolicy + "--add-egress-zone=ANY",
			fmt.Sprintf("%s--add-rich-rule='rule family=%s source address=%s source-port port=%d protocol=tcp accept'",
				onPolicy, family, r.From, r.Port),
			"firewall-cmd --reload",
		}, " && ")
		return Fix{Commands: []string{line}}
	}
	return b.Command(Path{Interface: r.In}, r.Match("tcp"))
}

package firewall

import (
	"fmt"
	"net/netip"
	"strings"
)

// Replies are the TCP segments of real servers that this host forwards to clients.
type Replies struct {
	In, Out string       // the interfaces
	From    netip.Prefix // the servers
	Port    uint16
}

// AcceptReplies returns a command line that makes the chain accept replies in every state.
func (b Blocker) AcceptReplies(r Replies) string {
	family, nftFamily := "ipv4", "ip"
	if r.From.Addr().Is6() {
		family, nftFamily = "ipv6", "ip6"
	}
	switch b.Program {
	case "ufw":
		return fmt.Sprintf("ufw route allow in on %s out on %s from %s port %d proto tcp", r.In, r.Out, r.From, r.Port)
	case "firewalld": // only policies apply to forwarded packets; an earlier remedy may have created this one
		zone, known := strings.CutPrefix(b.Zone, " --zone=")
		if !known {
			zone = "ANY"
		}
		const onPolicy = "firewall-cmd --permanent --policy=replies "
		return "firewall-cmd --permanent --new-policy=replies || true; " + strings.Join([]string{
			onPolicy + "--add-ingress-zone=" + zone,
			onPolicy + "--add-egress-zone=ANY",
			fmt.Sprintf("%s--add-rich-rule='rule family=%s source address=%s source-port port=%d protocol=tcp accept'",
				onPolicy, family, r.From, r.Port),
			"firewall-cmd --reload",
		}, " && ")
	}
	return b.Command(Path{Interface: r.In}, Match{
		NFT:      fmt.Sprintf("iifname %s %s saddr %s tcp sport %d", r.In, nftFamily, r.From, r.Port),
		IPTables: fmt.Sprintf("-i %s -s %s -p tcp --sport %d", r.In, r.From, r.Port),
	})
}

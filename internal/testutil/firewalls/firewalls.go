// Package firewalls has the complete rule sets of common firewalls, as the real programs load them. Each accepts the
// packets between nodes, and connections to the TCP ports 8101 to 8105.
package firewalls

import _ "embed"

// Firewall is a set of rules.
type Firewall struct {
	Name  string
	Rules string
	// Loader is the command that reads the rules from its standard input.
	Loader []string
}

var (
	//go:embed testdata/firewalld.nft
	firewalld string
	//go:embed testdata/ufw.iptables
	ufw string
	//go:embed testdata/ufw.ip6tables
	ufw6 string
	//go:embed testdata/docker.iptables
	docker string
	//go:embed testdata/strict.nft
	strict string

	nft      = []string{"nft", "-f", "-"}
	iptables = []string{"iptables-nft-restore"}
)

// The firewalls. Strict is written by hand, and accepts only new and established connections.
var (
	Firewalld = Firewall{Name: "firewalld", Rules: firewalld, Loader: nft}
	UFW       = Firewall{Name: "ufw", Rules: ufw, Loader: iptables}
	UFW6      = Firewall{Name: "ufw for IPv6", Rules: ufw6, Loader: []string{"ip6tables-nft-restore"}}
	Docker    = Firewall{Name: "Docker", Rules: docker, Loader: iptables}
	Strict    = Firewall{Name: "strict", Rules: strict, Loader: nft}
)

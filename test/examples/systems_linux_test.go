//go:build machines

package examples

import "fmt"

// system is a network manager and a firewall that a distribution combines.
type system struct {
	// files returns the files that give a machine its network, by their paths.
	files func([]cable) map[string]string
	// firewall is the program that begins its blocks in the page.
	firewall       string
	enableFirewall string
	openWebPorts   string // before the firewall is enabled
	// reloads has the commands that close the firewall for a moment.
	reloads []string
	// briefRemovals has the commands that remove the addresses of the host for less than an advert interval.
	briefRemovals []string
	// routine has the other commands by which an administrator applies changes.
	routine []string
}

// withNetworkManager resembles RHEL.
var withNetworkManager = system{
	files:          networkManagerFiles,
	firewall:       "firewall-cmd",
	enableFirewall: "systemctl enable --now firewalld",
	openWebPorts:   "firewall-offline-cmd --add-port={80/tcp,443/tcp,443/udp}",
	reloads:        []string{"firewall-cmd --reload"},
	routine: []string{
		"nmcli device reapply eth0", "systemctl restart NetworkManager",
		"systemctl restart firewalld",
		"sysctl --system", "systemctl daemon-reexec",
		"nmcli connection up eth0",
	},
}

// withNetplan resembles Ubuntu.
var withNetplan = system{
	files:          netplanFiles,
	firewall:       "ufw",
	enableFirewall: "ufw allow ssh; ufw --force enable",
	openWebPorts:   "ufw allow 80/tcp; ufw allow 443",
	reloads:        []string{"ufw reload", "systemctl restart ufw"},
	briefRemovals:  []string{"netplan apply", "systemctl restart systemd-networkd"},
	routine:        []string{"sysctl --system", "systemctl daemon-reexec"},
}

// kernelDefaults has the parameters that other distributions take from systemd, with a mode of the reverse path filter.
const kernelDefaults = `net.ipv4.conf.*.rp_filter = %d
-net.ipv4.conf.all.rp_filter
net.ipv4.conf.*.promote_secondaries = 1
-net.ipv4.conf.all.promote_secondaries
`

const (
	strictFilter = 1
	looseFilter  = 2
)

const networkManagerProfile = `[connection]
id=eth%[1]d
type=ethernet
interface-name=eth%[1]d
[ipv6]
method=link-local
[ipv4]
method=manual
address1=%s/24
`

func networkManagerFiles(cables []cable) map[string]string {
	files := map[string]string{"/etc/sysctl.d/50-default.conf": fmt.Sprintf(kernelDefaults, strictFilter)}
	for i, c := range cables {
		profile := fmt.Sprintf(networkManagerProfile, i, c.address)
		if c.gateway != "" {
			profile += "gateway=" + c.gateway + "\n"
		}
		files[fmt.Sprintf("/etc/NetworkManager/system-connections/eth%d.nmconnection", i)] = profile
	}
	return files
}

func netplanFiles(cables []cable) map[string]string {
	plan := "network:\n  version: 2\n  ethernets:\n"
	for i, c := range cables {
		plan += fmt.Sprintf("    eth%d:\n      addresses: [%s/24]\n", i, c.address)
		if c.gateway != "" {
			plan += "      routes: [{to: default, via: " + c.gateway + "}]\n"
		}
	}
	const masked = ""
	return map[string]string{
		"/etc/netplan/50-static.yaml":                            plan,
		"/etc/sysctl.d/50-default.conf":                          fmt.Sprintf(kernelDefaults, looseFilter),
		"/etc/systemd/system/NetworkManager.service":             masked,
		"/etc/systemd/system/NetworkManager-wait-online.service": masked,
	}
}

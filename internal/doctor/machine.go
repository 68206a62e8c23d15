package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

// machineKinds concern the machine, and programs that undo haldir's changes.
var machineKinds = []Kind{
	{"scheduler-late", Warning, "adverts are sent and processed late, so a backup may take over from a healthy master"},
	{
		"clock-unsynchronised", Note,
		"log times of the two nodes cannot be compared, and certificates may be checked against the wrong date",
	},
	{
		"networkd-drops", Warning,
		"when systemd-networkd restarts, it removes addresses, routes and rules that are not in its files",
	},
	{
		"networkmanager-drops", Warning,
		"when NetworkManager reactivates the interface, it removes addresses that are not in its profile",
	},
	{
		"other-director", Warning,
		"two programs change the same addresses or the same IPVS table, and undo each other's changes",
	},
}

// machineRules examine the clock, and the other programs of this host.
type machineRules struct{ *examination }

func (p machineRules) time() {
	if p.Segment == nil {
		return
	}
	shortest := time.Duration(0)
	for _, v := range p.routers {
		if shortest == 0 || v.Interval < shortest {
			shortest = v.Interval
		}
	}
	if late := p.Segment.Late; shortest > 0 && late >= shortest {
		p.found("scheduler-late",
			fmt.Sprintf("during a test of %s, a sleep of 1ms ended %s too late; adverts are due every %s",
				p.Segment.Listened, late.Round(time.Millisecond/10), shortest),
			"find out what uses the processors (top, or the steal time in vmstat 1), "+
				"give haldir real-time priority, or raise interval",
			"this machine delays processes by more than an advert interval")
	}
	unsynchronised := p.Segment.Clock != nil && !p.Segment.Clock.Synchronised
	hasRole := len(p.routers) > 0 || len(p.duties) > 0
	if unsynchronised && hasRole {
		p.found("clock-unsynchronised", "the kernel reports an unsynchronised clock (adjtimex: STA_UNSYNC)",
			"timedatectl set-ntp true, or run chrony or another NTP client", "the clock is not synchronised")
	}
}

// The spellings of true and false in systemd settings.
var (
	yes = []string{"yes", "true", "1", "on"}
	no  = []string{"no", "false", "0", "off"}
)

func (p machineRules) managers() {
	m := p.Host.Managers
	for _, name := range p.interfaces() {
		setting, managed := m.Networkd[name]
		setting = strings.ToLower(setting)
		// networkd does not count haldir's IPv6 addresses as static, because they are deprecated.
		six := slices.ContainsFunc(p.families(), func(v config.VRRP) bool {
			return v.Six() && slices.Contains(v.Interfaces(), name)
		})
		keepsAddresses := slices.Contains(yes, setting) || (setting == "static" && !six)
		if managed && !keepsAddresses {
			p.found("networkd-drops",
				fmt.Sprintf("systemd-networkd has configured %s, with KeepConfiguration=%s", name, setting),
				fmt.Sprintf("find the .network file with `networkctl status %s`, "+
					"set KeepConfiguration=yes in its [Network] section, and run `networkctl reload`", name),
				"systemd-networkd manages %s, which gets virtual addresses", name)
		}

		routed := slices.ContainsFunc(p.routers, func(v config.VRRP) bool {
			dropsRoutes := len(v.Routes) > 0 && !slices.Contains(no, strings.ToLower(m.ForeignRoutes))
			dropsRules := len(v.Rules) > 0 && !slices.Contains(no, strings.ToLower(m.ForeignRules))
			return slices.Contains(v.Interfaces(), name) && (dropsRoutes || dropsRules)
		})
		if managed && routed {
			p.found("networkd-drops",
				fmt.Sprintf("networkd.conf has ManageForeignRoutes=%s and ManageForeignRoutingPolicyRules=%s",
					m.ForeignRoutes, m.ForeignRules),
				"ManageForeignRoutes=no and ManageForeignRoutingPolicyRules=no "+
					"in [Network] of /etc/systemd/networkd.conf, then systemctl restart systemd-networkd",
				"systemd-networkd removes the routes and rules of virtual addresses on %s", name)
		}

		if slices.Contains(m.NetworkManager, name) {
			p.found("networkmanager-drops", "NetworkManager reports that it manages "+name,
				fmt.Sprintf("nmcli device set %s managed no; to make that permanent, "+
					"unmanaged-devices=interface-name:%s in [keyfile] of NetworkManager.conf", name, name),
				"NetworkManager manages %s, which gets virtual addresses", name)
		}
	}
}

// rivals looks for other programs that manage virtual addresses or the IPVS table.
func (p machineRules) rivals() {
	if len(p.blocks()) == 0 || len(p.Host.Rivals) == 0 {
		return
	}
	p.found("other-director", "running in this network namespace: "+strings.Join(p.Host.Rivals, ", "),
		"systemctl disable --now "+p.Host.Rivals[0]+
			", or remove the addresses and services that it manages from haldir's configuration",
		"%s also runs on this director", strings.Join(p.Host.Rivals, ", "))
}

package doctor

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// peerKinds lists the findings that come from the other nodes' status reports.
var peerKinds = []Kind{
	{"config-differs", Fault, "after a failover, different services, addresses or timers apply"},
	{
		"announcements-unheard", Warning,
		"something, such as the switch, blocks gratuitous ARP: " +
			"after a failover, clients keep sending to the old master",
	},
}

// peers reports other nodes that run a different config or that miss this node's VIP announcements.
func (e *examination) peers() {
	if e.Status == nil {
		return
	}
	for _, d := range e.Status.Directors {
		if d.Silent {
			continue
		}
		if !d.SameConfig {
			evidence := fmt.Sprintf("the digest of %s is %.12s, and this node's is %.12s",
				d.Node, d.Digest, e.Status.Config.Digest)
			file := cmp.Or(e.Status.Config.Path, "file")
			title := fmt.Sprintf("the configuration of %s differs from this node's", d.Node)
			remedy := fmt.Sprintf("copy the right %s to the other node, then haldir reload there", file)
			e.found("config-differs", title, evidence, remedy)
		}
		// A truncated report may be missing announcements that the node did hear.
		if !d.Partial {
			e.unheardAnnouncements(d)
		}
	}
}

// announcementGrace is how long the other node may take to report that it heard a VIP announcement.
const announcementGrace = 5 * time.Second

// unheardAnnouncements reports the VIPs that this node has announced as master (by gratuitous ARP or its IPv6
// equivalent), but whose announcement the node d didn't hear.
func (e *examination) unheardAnnouncements(d api.DirectorStatus) {
	for _, r := range e.Status.Routers {
		if r.State != vrrpstate.Master || r.Interface != d.Interface {
			continue
		}
		for _, a := range r.Addresses {
			link, ok := e.Host.Link(cmp.Or(a.Interface, r.Interface))
			if !ok || !answersARP(link) {
				continue
			}
			age := e.Status.At.Sub(a.Announced)
			vip, _, _ := strings.Cut(a.Address, "/")
			heard := slices.ContainsFunc(d.Heard, func(ear api.AnnouncementEar) bool {
				mac, err := net.ParseMAC(ear.MAC)
				if err != nil || ear.Address != vip {
					return false
				}
				id, virtual := arp.VirtualRouter(mac)
				fromLink := mac.String() == link.MAC.String()
				fromRouter := virtual && id == r.VRID
				return fromLink || fromRouter
			})
			due := !a.Announced.IsZero() && age >= announcementGrace
			if !due || heard {
				continue
			}
			title := fmt.Sprintf("%s does not receive this node's announcements of %s", d.Node, vip)
			evidence := fmt.Sprintf("%s was announced with MAC address %s %s ago, but %s has not received that",
				vip, link.MAC, age.Round(time.Second), d.Node)
			remedy := "check the switches for dynamic ARP inspection, port security or a filter of gratuitous ARP"
			e.found("announcements-unheard", title, evidence, remedy)
		}
	}
}

package status

import (
	"fmt"
	"net"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// virtualMAC returns the status of the interface that carries r's virtual MAC address, or nil if r doesn't use one.
func (v *View) virtualMAC(r config.VRRP) *api.VirtualMAC {
	link, has := desired.VirtualLink(r)
	if !has {
		return nil
	}
	out := &api.VirtualMAC{Interface: link.Name}
	for _, f := range v.Applied.Links.Failed {
		if f.Address.Interface == link.Name {
			out.Error = f.Error()
		}
	}
	if v.Links.Err != nil {
		return out
	}
	l, _ := slicesx.Find(v.Links.Value, func(l netif.Link) bool {
		return l.Name == link.Name && l.Virtual
	})
	out.Up = new(l.Up)
	out.MAC = l.MAC.String()
	want := net.HardwareAddr(link.MAC[:]).String()
	wrongMAC := out.MAC != "" && out.MAC != want
	if wrongMAC && out.Error == "" {
		out.Error = fmt.Sprintf("virtual interface %s has the MAC address %s, not %s", link.Name, out.MAC, want)
	}
	return out
}

// virtualMACProblem describes what's wrong with the interface that carries r's virtual MAC address, or returns "". The
// interface should be up only while this node holds the VIPs. releasing is true if the node is no longer master but
// hasn't released them yet.
func virtualMACProblem(r api.RouterStatus, releasing bool) string {
	m := r.VirtualMAC
	holds := r.State.Holds() || releasing
	switch {
	case m == nil:
		return ""
	case m.Error != "":
		return m.Error
	case m.Up == nil || r.State == vrrpstate.Unknown:
		return ""
	case m.MAC == "":
		return fmt.Sprintf("virtual interface %s does not exist", m.Interface)
	case holds && !*m.Up:
		return fmt.Sprintf("the router is %s, but virtual interface %s is down", r.State, m.Interface)
	case !holds && *m.Up:
		return fmt.Sprintf("the router is %s, but virtual interface %s is up and answers", r.State, m.Interface)
	}
	return ""
}

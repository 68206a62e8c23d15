package render

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Connection is a connection in JSON.
type Connection struct {
	Protocol string         `json:"protocol,omitempty"` // empty for a template of a firewall-mark service
	Client   netip.AddrPort `json:"client"`
	Virtual  netip.AddrPort `json:"virtual"` // the mark, for a template of a firewall-mark service
	Real     netip.AddrPort `json:"real"`
	State    string         `json:"state"`
	Expires  int            `json:"expires_s"`
	Template bool           `json:"template,omitempty"`
	Learned  bool           `json:"learned,omitempty"` // from another node
}

// ConnectionOf converts an entry of the kernel's table.
func ConnectionOf(c ipvsctl.Connection) Connection {
	return Connection{
		Protocol: phrase.IfSet("%s", c.Protocol),
		Client:   c.Client,
		Virtual:  c.Virtual,
		Real:     c.Dest,
		State:    c.State,
		Expires:  int(c.Expires / time.Second),
		Template: c.Template(),
		Learned:  c.Learned,
	}
}

func (c Connection) String() string {
	state := c.State
	if c.Template {
		state = "TEMPLATE"
	}
	left := time.Duration(c.Expires) * time.Second
	expires := phrase.Duration(left, phrase.TwoUnits)
	text := fmt.Sprintf("%-4s %-24s %-24s %-24s %-12s %s", c.Protocol, c.Client, c.Virtual, c.Real, state, expires)
	if c.Learned {
		text += ", learned"
	}
	return text
}

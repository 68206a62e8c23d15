package render

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Ownership is the output of haldir arp: the hosts that have the given address.
type Ownership struct {
	At        time.Time  `json:"at"`
	Address   netip.Addr `json:"address"`
	Interface string     `json:"interface"`
	// Here is set if this host has the address on the interface.
	Here    bool      `json:"here"`
	Answers []Station `json:"answers"`
}

// Station is a host that answered for the address.
type Station struct {
	MAC  string `json:"mac"`
	Name string `json:"name,omitempty"`
	// Own is set if another interface of this host has answered.
	Own   bool             `json:"own,omitempty"`
	After api.Milliseconds `json:"after_ms"`
}

// Count returns how many hosts have the address.
func (o Ownership) Count() int {
	others := slicesx.Filter(o.Answers, func(a Station) bool { return !a.Own })
	ownAnswer := len(others) < len(o.Answers)
	if o.Here || ownAnswer {
		return len(others) + 1
	}
	return len(others)
}

// Names lists the hosts that have the address. The text changes when the address moves.
func (o Ownership) Names() string {
	list := slicesx.Map(o.Answers, Station.named)
	if o.Here {
		list = slices.Insert(list, 0, "this host")
	}
	return cmp.Or(strings.Join(list, " and "), "no host")
}

func (s Station) named() string { return s.MAC + phrase.InParentheses(s.Name) }

// OwnerChange formats one line of haldir arp --watch. The parameter last is the previous result of Names.
func OwnerChange(o Ownership, last string, p Paint) string {
	at := o.At.Format("15:04:05.000")
	previously := phrase.IfSet(", previously %s", last)
	line := fmt.Sprintf("%s  %s: %s%s", at, o.Address, o.Names(), previously)
	if o.Count() != 1 {
		line = p.bad(line)
	}
	return line + "\n"
}

// Owners formats the hosts that have the given address.
func Owners(o Ownership, p Paint) string {
	var b strings.Builder
	if o.Here {
		fmt.Fprintf(&b, "%s  this host has it on %s\n", o.Address, o.Interface)
	}
	for _, a := range o.Answers {
		name := cmp.Or(a.Name, p.faint("unknown host"))
		after := a.After.Duration().Round(10 * time.Microsecond)
		fmt.Fprintf(&b, "%s  is at %s  %s  %s\n", o.Address, p.head(a.MAC), name, p.faintf("after %s", after))
	}
	switch n := o.Count(); {
	case n == 0:
		fmt.Fprintln(&b, p.badf("no host on %s has %s", o.Interface, o.Address))
	case n > 1:
		fmt.Fprintln(&b, p.badf("%d hosts have %s", n, o.Address))
	}
	return b.String()
}

package load

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var nodeKeys = newSection("[node]",
	key{
		name: "name", kind: name(), sample: `"lvs1"`, in: in(func(c *config.Config) *string { return &c.Node }),
		help: "The name of this node in priorities. `haldir run --node NAME` overrides it. Do not set it in a file that both nodes share. Default: the host name up to its first dot.",
	},
)

var marksKeys = newSection("[checks]",
	key{
		name: "mark_base", kind: integer{1, 1<<32 - config.MarkCount}, preset: "0x48410000", sample: "0x20000000", in: in(func(c *config.Config) *uint32 { return &c.MarkBase }),
		help: `The first of 65536 firewall marks for checks with via = "vip". IPVS has a service for each mark in use. Nothing else on this host may use them. The nodes may have different ones.`,
	},
)

var ipvsKeys = newSection("[ipvs]", key{name: "timeouts", kind: group{timeoutKeys}, in: in(func(c *config.Config) *config.Timeouts { return &c.Timeouts })})

var (
	vrrpNotifyKeys    = newSection("[vrrp.notify]", notifyKeys(config.NotifyStates())...)
	groupNotifyKeys   = newSection("[sync_group.notify]", notifyKeys(config.NotifyStates())...)
	serviceNotifyKeys = newSection("[service.notify]", notifyKeys(config.ServiceNotifyStates())...)
)

func notifyKeys(states []string) []key {
	events := map[string]string{
		"master":          "this node has become master, and has the addresses",
		"backup":          "this node has become backup, also after a start",
		"fault":           "this node cannot take part in the election, because a link, an address or a tracker has failed",
		"stop":            "this node leaves the election because of a stop, maintenance or a reload that removes the router",
		"any":             "one of the states above begins, after the hook for that state. A program gets four more arguments, as in keepalived: the type, the name, the state and the priority",
		"offered":         "this node has begun to offer the addresses to the routers",
		"withdrawn":       "this node has withdrawn the addresses, or finds at its start that it cannot offer them",
		"peer_lost":       "no other node can take over any more",
		"peer_back":       "another node can take over again",
		"quorum_lost":     "too few real servers answer clients, even if a sorry server replaces them",
		"quorum_regained": "enough real servers answer again",
		"real_down":       "a real server goes down",
		"real_up":         "a real server comes up",
	}
	samples := map[string]string{
		"backup": `{ url = "https://hooks.example.org/haldir?token=x" }`,
		"fault":  `{ command = ["/usr/local/bin/page", "fault"], url = "https://hooks.example.org/haldir" }`,
	}
	var keys []key
	for _, state := range states {
		sample := cmp.Or(samples[state], `["/usr/local/bin/page", "`+state+`"]`)
		keys = append(keys, key{
			name: state, kind: special(notifyLegal), traits: secretive, sample: sample,
			form: "a program as a list, or a table with command, url or both", help: "Runs when " + events[state] + ".",
		})
	}
	return append(keys,
		key{name: "user", kind: name(), preset: `"nobody"`, sample: `"root"`, in: in(func(n *config.Notify) *string { return &n.User }), help: "The user that runs the programs. haldir refuses programs that anybody but root can change."},
		key{name: "timeout", kind: span{low: time.Second, high: 5 * time.Minute, zero: "no limit"}, preset: `"10s"`, sample: `"30s"`, in: in(func(n *config.Notify) *time.Duration { return &n.Timeout }), help: "After this time a program is killed with its children."},
	)
}

// checkKeys are the keys of a check with the default type, tcp. They come from check_types.go, which
// lists the keys of every type.
var checkKeys = newSection("[service.check]", namedKeys(slices.Concat(commonCheckKeys(), sharedCheckKeys(), tcpKeys()))...)

func namedKeys(names []string) []key {
	return slicesx.Map(names, func(name string) key { return key{name: name, kind: special("")} })
}

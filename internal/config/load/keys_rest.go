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
		help: "The name of this node in priorities. Default: the host name up to its first dot. `haldir run --node NAME` overrides both. Do not set it in a file that both directors share.",
	},
)

var marksKeys = newSection("[checks]",
	key{
		name: "mark_base", kind: integer{1, 1<<32 - config.MarkCount}, preset: "0x48410000", in: in(func(c *config.Config) *uint32 { return &c.MarkBase }),
		help: `The first of 65536 firewall marks for checks with via = "vip". IPVS has a service for each mark in use. Nothing else on this host may use them. The directors may have different ones.`,
	},
)

var ipvsKeys = newSection("[ipvs]", key{name: "timeouts", kind: group{timeoutKeys}, in: in(func(c *config.Config) *config.Timeouts { return &c.Timeouts })})

var (
	vrrpNotifyKeys    = newSection("[vrrp.notify]", notifyKeys(config.NotifyStates())...)
	groupNotifyKeys   = newSection("[sync_group.notify]", notifyKeys(config.NotifyStates())...)
	serviceNotifyKeys = newSection("[service.notify]", notifyKeys(config.ServiceNotifyStates())...)
)

func notifyKeys(states []string) []key {
	samples := map[string]string{
		"backup": `{ url = "https://hooks.example.org/haldir?token=x" }`,
		"fault":  `{ command = ["/usr/local/bin/page", "fault"], url = "https://hooks.example.org/haldir" }`,
	}
	var keys []key
	for _, state := range states {
		sample := cmp.Or(samples[state], `["/usr/local/bin/page", "`+state+`"]`)
		keys = append(keys, key{name: state, kind: special(notifyLegal), traits: secretive, sample: sample})
	}
	return append(keys,
		key{name: "user", kind: name(), preset: `"nobody"`, in: in(func(n *config.Notify) *string { return &n.User }), help: "The user that runs the programs. Only root may be able to change them."},
		key{name: "timeout", kind: span{low: time.Second, high: 5 * time.Minute, zero: "no limit"}, preset: `"10s"`, in: in(func(n *config.Notify) *time.Duration { return &n.Timeout }), help: "After this time a program is killed with its children."},
	)
}

// checkKeys are the keys of a check with the default type, tcp. They come from check_types.go, which
// lists the keys of every type.
var checkKeys = newSection("[service.check]", namedKeys(slices.Concat(commonCheckKeys(), sharedCheckKeys(), tcpKeys()))...)

func namedKeys(names []string) []key {
	return slicesx.Map(names, func(name string) key { return key{name: name, kind: special("")} })
}

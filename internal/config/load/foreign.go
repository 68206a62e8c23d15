package load

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// foreignKeywords translates the keywords of keepalived, HAProxy, ldirectord and nginx to haldir's keys or tables, or
// to advice if there is no equivalent.
var foreignKeywords = map[string]string{
	"vrrp_instance":              "[[vrrp]]",
	"vrrp_sync_group":            "[[sync_group]]",
	"virtual_server":             "[[service]]",
	"real_server":                "[[service.real]]",
	"virtual_router_id":          "router_id",
	"vrid":                       "router_id",
	"advert_int":                 "interval",
	"vrrp_version":               "version",
	"virtual_ipaddress":          "addresses",
	"virtual_ip":                 "addresses",
	"vip":                        "addresses",
	"virtual_ipaddress_excluded": "also",
	"virtual_routes":             "routes",
	"virtual_rules":              "rules",
	"unicast_peer":               "peers",
	"unicast_peers":              "peers",
	"auth_pass":                  "authentication",
	"use_vmac":                   "vmac",
	"track_interface":            "track = [{ interface = \"eth1\" }]",
	"track_script":               "track = [{ script = [\"/usr/local/bin/uplink\"] }]",
	"track_process":              "track = [{ process = \"haproxy\" }]",
	"track_file":                 "track = [{ file = \"/run/haldir/shift\", number = true }]",
	"notify_master":              "master in [vrrp.notify]",
	"notify_backup":              "backup in [vrrp.notify]",
	"notify_fault":               "fault in [vrrp.notify]",
	"notify_stop":                "stop in [vrrp.notify]",
	"garp_master_delay":          "again in [vrrp.garp]",
	"garp_master_refresh":        "refresh in [vrrp.garp]",
	"garp_master_repeat":         "burst in [vrrp.garp]",
	"garp_interval":              "spacing in [vrrp.garp]",
	"state":                      "not needed: the priority decides which node is master",
	"auth_type":                  "not needed: authentication is always a password",
	"unicast_src_ip":             "not needed: haldir finds its own address in peers",
	"mcast_src_ip":               "not needed: adverts come from the address of the interface",
	"lvs_sync_daemon":            "[connection_sync]",
	"lvs_sync_daemon_interface":  "interface in [connection_sync]",
	"lb_algo":                    "scheduler",
	"lvs_sched":                  "scheduler",
	"lvs_scheduler":              "scheduler",
	"balance":                    "scheduler",
	"algorithm":                  "scheduler",
	"lb_kind":                    "forward",
	"lvs_method":                 "forward",
	"forward_method":             "forward",
	"bind":                       "listen",
	"virtual":                    "listen",
	"persistence_timeout":        "persistence",
	"persistent":                 "persistence",
	"persistence_granularity":    "persistence_mask",
	"ops":                        "one_packet",
	"sorry_server":               "sorry",
	"fallback":                   "sorry",
	"backup_server":              "sorry",
	"inhibit_on_failure":         `on_failure = "quiesce"`,
	"maxconn":                    "upper",
	"uthreshold":                 "upper",
	"lthreshold":                 "lower",
	"delay_loop":                 "every in [service.check]",
	"checkinterval":              "every in [service.check]",
	"inter":                      "every in [service.check]",
	"interval":                   "every in [service.check]",
	"connect_timeout":            "timeout in [service.check]",
	"checktimeout":               "timeout in [service.check]",
	"connect_port":               "port in [service.check]",
	"checkport":                  "port in [service.check]",
	"retry":                      "fall in [service.check]",
	"retries":                    "fall in [service.check]",
	"nb_get_retry":               "fall in [service.check]",
	"delay_before_retry":         "every_doubt in [service.check]",
	"health_check":               "[service.check]",
	"healthcheck":                "[service.check]",
	"checktype":                  "type in [service.check]",
	"tcp_check":                  `type = "tcp" in [service.check]`,
	"http_get":                   `type = "http" in [service.check]`,
	"ssl_get":                    `type = "https" in [service.check]`,
	"misc_check":                 `type = "exec" in [service.check]`,
	"advert_interval":            "interval",
	"advertisement_interval":     "interval",
	"advert":                     "interval",
	"include":                    "not needed: haldir reads conf.d/*.toml next to haldir.toml",
	"include_dir":                "not needed: haldir reads conf.d/*.toml next to haldir.toml",
	"smtp_alert":                 "a program in [vrrp.notify]",
	"notification_email":         "a program in [vrrp.notify]",
}

// foreignByTable translates keywords whose meaning depends on the table.
var foreignByTable = map[string]map[string]string{
	"check": {
		"status":               "expect = { status = [200] }",
		"status_code":          "expect = { status = [200] }",
		"code":                 "expect = { status = [200] }",
		"url":                  "path, with the keys port and host",
		"uri":                  "path",
		"http":                 "path",
		"request":              "path",
		"insecure":             "skip_verify",
		"insecure_skip_verify": "skip_verify",
		"tls_skip_verify":      "skip_verify",
	},
	"service": {
		"port":     `a part of listen: "192.0.2.100:80"`,
		"mode":     "forward",
		"type":     "forward",
		"vip":      "listen",
		"address":  "listen",
		"algo":     "scheduler",
		"vrrp":     "not needed: listen decides which virtual router the service belongs to",
		"router":   "not needed: listen decides which virtual router the service belongs to",
		"server":   "[[service.real]]",
		"servers":  "[[service.real]]",
		"backend":  "[[service.real]]",
		"backends": "[[service.real]]",
		"upstream": "[[service.real]]",
		"members":  "[[service.real]]",
	},
	"vrrp": {
		"ip":                "addresses",
		"ips":               "addresses",
		"address":           "addresses",
		"virtual_address":   "addresses",
		"virtual_addresses": "addresses",
		"vips":              "addresses",
		"floating_ip":       "addresses",
		"netmask":           netmaskAdvice,
		"mask":              netmaskAdvice,
		"subnet":            netmaskAdvice,
		"subnet_mask":       netmaskAdvice,
		"prefix":            netmaskAdvice,
		"prefix_length":     netmaskAdvice,
		"cidr":              netmaskAdvice,
		"service":           "not needed: listen of a service decides which virtual router it belongs to",
		"services":          "not needed: listen of a service decides which virtual router it belongs to",
	},
	"sync_group": {"vrrp": "members", "group": "members", "routers": "members", "instances": "members"},
	"notify":     {"notify": "any", "script": "any", "command": "any"},
	"real": {
		"backup":   "sorry in [[service]]",
		"ip":       "address",
		"host":     "address",
		"server":   "address",
		"enabled":  "weight = 0 for a server without new connections",
		"disabled": "weight = 0 for a server without new connections",
	},
}

// netmaskAdvice is the translation of all keywords for a netmask.
const netmaskAdvice = `a part of addresses: "192.0.2.100/24"`

// foreignValues translates schedulers and forwarding methods.
var foreignValues = map[string]string{
	"roundrobin":           "rr",
	"round-robin":          "rr",
	"round_robin":          "rr",
	"static-rr":            "wrr",
	"weighted":             "wrr",
	"weighted-round-robin": "wrr",
	"leastconn":            "wlc",
	"least_conn":           "wlc",
	"least-conn":           "wlc",
	"leastconnections":     "wlc",
	"source":               "sh",
	"ip_hash":              "sh",
	"iphash":               "sh",
	"maglev":               "mh",
	"consistent":           "mh",
	"direct":               "dr",
	"droute":               "dr",
	"gate":                 "dr",
	"gatewaying":           "dr",
	"dsr":                  "dr",
	"masq":                 "nat",
	"masquerade":           "nat",
	"masquerading":         "nat",
	"dnat":                 "nat",
	"fullnat":              "snat",
	"ipip":                 "tun",
	"tunnel":               "tun",
}

// unknownKey returns the problem of an unknown key, with the right key if it can be guessed.
func (t *table) unknownKey(n *syntax.Node) problem {
	known := t.known
	if t.section == realKeys && n.Key == "port" {
		return problem{
			message: "the port of a real server is a part of its address",
			legal: t.withPort(n.Text) + `; a port that differs from the service's ` +
				`needs forward = "nat" or receive = "redirect"`,
		}
	}
	for _, key := range known {
		if strings.EqualFold(key, n.Key) {
			return problem{message: "unknown key: keys are case-sensitive", suggestion: key}
		}
	}
	hasPriority := t.section == vrrpKeys && t.hasPriorityFor(n.Key)
	namesNode := t.section == nodeKeys || hasPriority
	if n.Kind == syntax.Table && namesNode {
		return problem{
			message: "there are no tables for single nodes",
			legal: "priority = { lvs1 = 150, lvs2 = 100 } in [[vrrp]]; " +
				"for an interface or address that differs between nodes, use a template" + templateExample,
		}
	}
	if opposite := t.opposite(n); opposite != "" {
		return problem{message: "unknown key: haldir has a key for the opposite", suggestion: opposite}
	}
	if t.section == vrrpKeys && n.Key == "check" {
		return t.misplacedCheck(n)
	}

	header := t.node.Header()
	lastDot := strings.LastIndexByte(header, '.')
	tableName := header[lastDot+1:]
	keys := checkKeysOfURL(n.Text)
	if keys != "" && n.Kind == syntax.String && tableName == "check" {
		return problem{message: "unknown key: write the parts of the URL as separate keys", suggestion: keys}
	}
	lower := strings.ToLower(n.Key)
	word := cmp.Or(foreignByTable[tableName][lower], foreignKeywords[lower])
	if word != "" {
		return t.foreignKey(n, word)
	}

	isArrayOfTables := n.Kind == syntax.Array && n.Origin == syntax.Explicit
	isTable := n.Kind == syntax.Table || isArrayOfTables
	topLevel := t.node.Parent == nil
	if isTable && topLevel {
		for _, s := range sections() {
			path := strings.Trim(s.header, "[]")
			_, subtable, nested := strings.Cut(path, ".")
			if nested && subtable == n.Key {
				return problem{
					message:    "unknown table: it belongs to another table",
					legal:      s.header + " below that table",
					suggestion: s.header,
				}
			}
		}
	}

	if near := spelling.Nearest(n.Key, known); near != "" {
		return problem{message: "unknown key", suggestion: near}
	}
	if home := headerOf(n.Key); home != "" {
		return problem{message: "unknown key here", legal: commaList(known) + "; " + n.Key + " is a key of " + home}
	}
	return problem{message: "unknown key", legal: commaList(known)}
}

// foreignKey returns the problem of a keyword of another program. The argument word is its translation.
func (t *table) foreignKey(n *syntax.Node, word string) problem {
	key, where, elsewhere := strings.Cut(word, " in ")
	ownHeader := "[" + t.node.Header() + "]"
	belongsHere := !elsewhere || where == "[service.check]" || where == ownHeader
	wordIsHeader := strings.HasPrefix(word, "[")
	switch {
	case wordIsHeader && hasHeader(n):
		return problem{message: "unknown key: in haldir it is " + word, suggestion: word}
	case belongsHere && slices.Contains(t.known, key):
		return t.renamed(n, key)
	case strings.HasPrefix(word, "not needed"):
		return problem{message: "unknown key: it is " + word}
	case elsewhere || headerOf(key) == "":
		return problem{message: "unknown key: in haldir it is " + word}
	}
	return problem{message: "unknown key: in haldir it is " + key + " in " + headerOf(key)}
}

func (t *table) hasPriorityFor(node string) bool {
	priority := t.child("priority")
	return priority != nil && priority.Kind == syntax.Table && priority.Child(node) != nil
}

// opposite recognises the negation of a known key, such as nopreempt. It returns the equivalent setting of the known
// key, such as "preempt = false", or an empty string.
func (t *table) opposite(n *syntax.Node) string {
	if t.section == nil {
		return ""
	}
	for _, prefix := range []string{"no", "no_", "not_", "disable_", "without_"} {
		name, negated := strings.CutPrefix(strings.ToLower(n.Key), prefix)
		if !negated {
			continue
		}
		k := t.section.find(name)
		isBoolean := k != nil && k.kind == boolean{}
		if isBoolean {
			written := booleans[strings.ToLower(n.Text)]
			inverse := written == "false"
			return fmt.Sprintf("%s = %t", name, inverse)
		}
	}
	return ""
}

// renamed returns the problem for a key n that has a different name in haldir. If possible, it suggests
// the haldir key with a legal value.
func (t *table) renamed(n *syntax.Node, name string) problem {
	prob := problem{message: "unknown key: in haldir it is called " + name}
	if t.section != nil {
		k := t.section.find(name)
		prob.legal = k.kind.legal()
		prob.suggestion = k.suggest(t.valueOf(n))
	} else if n.Kind == syntax.String {
		prob.suggestion = name
	}
	return prob
}

// suggest returns the name of k if v is a legal value for k. Otherwise it returns "name = corrected value", or an empty
// string if it cannot correct v.
func (k *key) suggest(v value) string {
	if k.traits.has(sensitive) {
		return k.name
	}
	meant, legal := k.correct(v)
	switch {
	case legal:
		return k.name
	case meant == "":
		return ""
	}
	return k.name + " = " + meant
}

// correct reports whether v is a legal value for k. If it is not, meant is the corrected value, or empty.
func (k *key) correct(v value) (meant string, legal bool) {
	if _, isCustom := k.kind.(custom); !isCustom {
		prob := k.kind.read(v, nil)
		return prob.suggestion, prob.message == ""
	}

	// For a key of the kind custom, only the sample shows the type of the value.
	root, err := syntax.Parse("k = "+k.sample, schema{})
	if err != nil {
		return "", true
	}
	wanted := root.Children[0].Kind
	if wanted == v.node.Kind {
		return "", true
	}
	stringForList := wanted == syntax.Array && v.node.Kind == syntax.String
	if !stringForList {
		return "", false
	}
	_, prob := parseVIP(v.node.Text)
	if k.name == "addresses" && prob.suggestion != "" {
		return "[" + prob.suggestion + "]", false // keepalived accepts addresses without a prefix length
	}
	return asTOMLList(v.node.Text), false
}

// withPort returns a real server's "address" setting with the port added.
func (t *table) withPort(port string) string {
	address := "192.0.2.11"
	n := t.child("address")
	if n != nil && n.Kind == syntax.String && !isTemplate(n.Text) {
		address = strings.Trim(n.Text, "[]")
	}
	return `address = "` + net.JoinHostPort(address, port) + `"`
}

package load

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// equivalent is what haldir has in place of another program's keyword.
type equivalent struct {
	key   string // a key, or what else to write; empty if the table itself is the equivalent
	table string // a header; empty if it follows from the key
	// needless is the reason why haldir has no equivalent. It excludes the other fields.
	needless string
}

// foreignKeywords translates the keywords of keepalived, HAProxy, ldirectord and nginx to haldir's keys or tables, or
// to advice if there is no equivalent.
var foreignKeywords = map[string]equivalent{
	"vrrp_instance":              {table: "[[vrrp]]"},
	"vrrp_sync_group":            {table: "[[sync_group]]"},
	"virtual_server":             {table: "[[service]]"},
	"real_server":                {table: "[[service.real]]"},
	"virtual_router_id":          {key: "router_id"},
	"vrid":                       {key: "router_id"},
	"advert_int":                 {key: "interval"},
	"vrrp_version":               {key: "version"},
	"virtual_ipaddress":          {key: "addresses"},
	"virtual_ip":                 {key: "addresses"},
	"vip":                        {key: "addresses"},
	"virtual_ipaddress_excluded": {key: "also"},
	"virtual_routes":             {key: "routes"},
	"virtual_rules":              {key: "rules"},
	"unicast_peer":               {key: "peers"},
	"unicast_peers":              {key: "peers"},
	"auth_pass":                  {key: "authentication"},
	"use_vmac":                   {key: "vmac"},
	"track_interface":            {key: "track = [{ interface = \"eth1\" }]"},
	"track_script":               {key: "track = [{ script = [\"/usr/local/bin/uplink\"] }]"},
	"track_process":              {key: "track = [{ process = \"haproxy\" }]"},
	"track_file":                 {key: "track = [{ file = \"/run/haldir/shift\", number = true }]"},
	"notify_master":              {key: "master", table: "[vrrp.notify]"},
	"notify_backup":              {key: "backup", table: "[vrrp.notify]"},
	"notify_fault":               {key: "fault", table: "[vrrp.notify]"},
	"notify_stop":                {key: "stop", table: "[vrrp.notify]"},
	"garp_master_delay":          {key: "again", table: "[vrrp.garp]"},
	"garp_master_refresh":        {key: "refresh", table: "[vrrp.garp]"},
	"garp_master_repeat":         {key: "burst", table: "[vrrp.garp]"},
	"garp_interval":              {key: "spacing", table: "[vrrp.garp]"},
	"state":                      {needless: "the priority decides which node is master"},
	"auth_type":                  {needless: "authentication is always a password"},
	"unicast_src_ip":             {needless: "haldir finds its own address in peers"},
	"mcast_src_ip":               {needless: "adverts come from the address of the interface"},
	"lvs_sync_daemon":            {table: "[connection_sync]"},
	"lvs_sync_daemon_interface":  {key: "interface", table: "[connection_sync]"},
	"lb_algo":                    {key: "scheduler"},
	"lvs_sched":                  {key: "scheduler"},
	"lvs_scheduler":              {key: "scheduler"},
	"balance":                    {key: "scheduler"},
	"algorithm":                  {key: "scheduler"},
	"lb_kind":                    {key: "forward"},
	"lvs_method":                 {key: "forward"},
	"forward_method":             {key: "forward"},
	"bind":                       {key: "listen"},
	"virtual":                    {key: "listen"},
	"persistence_timeout":        {key: "persistence"},
	"persistent":                 {key: "persistence"},
	"persistence_granularity":    {key: "persistence_mask"},
	"ops":                        {key: "one_packet"},
	"sorry_server":               {key: "sorry"},
	"fallback":                   {key: "sorry"},
	"backup_server":              {key: "sorry"},
	"inhibit_on_failure":         {key: `on_failure = "quiesce"`},
	"maxconn":                    {key: "upper"},
	"uthreshold":                 {key: "upper"},
	"lthreshold":                 {key: "lower"},
	"delay_loop":                 {key: "every", table: "[service.check]"},
	"checkinterval":              {key: "every", table: "[service.check]"},
	"inter":                      {key: "every", table: "[service.check]"},
	"interval":                   {key: "every", table: "[service.check]"},
	"connect_timeout":            {key: "timeout", table: "[service.check]"},
	"checktimeout":               {key: "timeout", table: "[service.check]"},
	"connect_port":               {key: "port", table: "[service.check]"},
	"checkport":                  {key: "port", table: "[service.check]"},
	"retry":                      {key: "fall", table: "[service.check]"},
	"retries":                    {key: "fall", table: "[service.check]"},
	"nb_get_retry":               {key: "fall", table: "[service.check]"},
	"delay_before_retry":         {key: "every_doubt", table: "[service.check]"},
	"health_check":               {table: "[service.check]"},
	"healthcheck":                {table: "[service.check]"},
	"checktype":                  {key: "type", table: "[service.check]"},
	"tcp_check":                  {key: `type = "tcp"`, table: "[service.check]"},
	"http_get":                   {key: `type = "http"`, table: "[service.check]"},
	"ssl_get":                    {key: `type = "https"`, table: "[service.check]"},
	"misc_check":                 {key: `type = "exec"`, table: "[service.check]"},
	"advert_interval":            {key: "interval"},
	"advertisement_interval":     {key: "interval"},
	"advert":                     {key: "interval"},
	"include":                    {needless: "haldir reads conf.d/*.toml next to haldir.toml"},
	"include_dir":                {needless: "haldir reads conf.d/*.toml next to haldir.toml"},
	"smtp_alert":                 {key: "a program", table: "[vrrp.notify]"},
	"notification_email":         {key: "a program", table: "[vrrp.notify]"},
}

// foreignByTable translates keywords whose meaning depends on the table.
var foreignByTable = map[string]map[string]equivalent{
	"check": {
		"status":               {key: "expect = { status = [200] }"},
		"status_code":          {key: "expect = { status = [200] }"},
		"code":                 {key: "expect = { status = [200] }"},
		"url":                  {key: "path, with the port and host settings"},
		"uri":                  {key: "path"},
		"http":                 {key: "path"},
		"request":              {key: "path"},
		"insecure":             {key: "skip_verify"},
		"insecure_skip_verify": {key: "skip_verify"},
		"tls_skip_verify":      {key: "skip_verify"},
	},
	"service": {
		"port":     {key: `part of listen: "192.0.2.100:80"`},
		"mode":     {key: "forward"},
		"type":     {key: "forward"},
		"vip":      {key: "listen"},
		"address":  {key: "listen"},
		"algo":     {key: "scheduler"},
		"vrrp":     {needless: "listen decides which virtual router the service belongs to"},
		"router":   {needless: "listen decides which virtual router the service belongs to"},
		"server":   {table: "[[service.real]]"},
		"servers":  {table: "[[service.real]]"},
		"backend":  {table: "[[service.real]]"},
		"backends": {table: "[[service.real]]"},
		"upstream": {table: "[[service.real]]"},
		"members":  {table: "[[service.real]]"},
	},
	"vrrp": {
		"ip":                {key: "addresses"},
		"ips":               {key: "addresses"},
		"address":           {key: "addresses"},
		"virtual_address":   {key: "addresses"},
		"virtual_addresses": {key: "addresses"},
		"vips":              {key: "addresses"},
		"floating_ip":       {key: "addresses"},
		"netmask":           netmaskAdvice,
		"mask":              netmaskAdvice,
		"subnet":            netmaskAdvice,
		"subnet_mask":       netmaskAdvice,
		"prefix":            netmaskAdvice,
		"prefix_length":     netmaskAdvice,
		"cidr":              netmaskAdvice,
		"service":           {needless: "a service's listen setting decides which virtual router it belongs to"},
		"services":          {needless: "a service's listen setting decides which virtual router it belongs to"},
	},
	"sync_group": {
		"vrrp":      {key: "members"},
		"group":     {key: "members"},
		"routers":   {key: "members"},
		"instances": {key: "members"},
	},
	"notify": {"notify": {key: "any"}, "script": {key: "any"}, "command": {key: "any"}},
	"real": {
		"backup":   {key: "sorry", table: "[[service]]"},
		"ip":       {key: "address"},
		"host":     {key: "address"},
		"server":   {key: "address"},
		"enabled":  {key: "weight = 0 for a server without new connections"},
		"disabled": {key: "weight = 0 for a server without new connections"},
	},
}

// netmaskAdvice is the translation of all keywords for a netmask.
var netmaskAdvice = equivalent{key: `part of addresses: "192.0.2.100/24"`}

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
			message: "a real server's port is part of its address",
			legal: t.withPort(n.Text) + `; a port that differs from the service's ` +
				`needs forward = "nat" or receive = "redirect"`,
		}
	}
	for _, key := range known {
		if strings.EqualFold(key, n.Key) {
			return problem{message: "unknown setting: names are case-sensitive", suggestion: key}
		}
	}
	hasPriority := t.section == vrrpKeys && t.hasPriorityFor(n.Key)
	namesNode := t.section == nodeKeys || hasPriority
	if n.Kind == syntax.Table && namesNode {
		return problem{
			message: "there are no per-node tables",
			legal: "priority = { lvs1 = 150, lvs2 = 100 } in [[vrrp]]; " +
				"for an interface or address that differs between nodes, use a template" + templateExample,
		}
	}
	if opposite := t.opposite(n); opposite != "" {
		return problem{message: "unknown setting: haldir has the opposite setting", suggestion: opposite}
	}
	if t.section == vrrpKeys && n.Key == "check" {
		return t.misplacedCheck(n)
	}

	header := t.node.Header()
	lastDot := strings.LastIndexByte(header, '.')
	tableName := header[lastDot+1:]
	keys := checkKeysOfURL(n.Text)
	if keys != "" && n.Kind == syntax.String && tableName == "check" {
		return problem{message: "unknown setting: write the parts of the URL as separate settings", suggestion: keys}
	}
	lower := strings.ToLower(n.Key)
	ours := cmp.Or(foreignByTable[tableName][lower], foreignKeywords[lower])
	if ours != (equivalent{}) {
		return t.foreignKey(n, ours)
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
					message:    "unknown table: it belongs inside another table",
					legal:      s.header + " below that table",
					suggestion: s.header,
				}
			}
		}
	}

	if near := spelling.Nearest(n.Key, known); near != "" {
		return problem{message: "unknown setting", suggestion: near}
	}
	if types := checkTypesWith(n.Key); types != "" && tableName == "check" {
		return problem{message: "unknown setting for this type of check: it belongs to " + types, legal: commaList(known)}
	}
	if inTracker := tableName == "track"; inTracker && checkHeaderOf(n.Key) != "" && t.has("check") {
		return problem{message: "unknown setting here: it belongs inside check", legal: commaList(known)}
	}
	if home := headerOf(n.Key); home != "" {
		return problem{message: "unknown setting here: it belongs in " + home, legal: commaList(known)}
	}
	return problem{message: "unknown setting", legal: commaList(known)}
}

// foreignKey returns the problem of a keyword of another program.
func (t *table) foreignKey(n *syntax.Node, ours equivalent) problem {
	const inHaldir = "unknown setting: in haldir it is "
	ownHeader := "[" + t.node.Header() + "]"
	belongsHere := ours.table == "" || ours.table == "[service.check]" || ours.table == ownHeader
	switch {
	case ours.needless != "":
		return problem{message: "unknown setting, and you don't need it: " + ours.needless}
	case ours.key == "" && hasHeader(n):
		return problem{message: inHaldir + ours.table, suggestion: ours.table}
	case ours.key == "":
		return problem{message: inHaldir + ours.table}
	case belongsHere && slices.Contains(t.known, ours.key):
		return t.renamed(n, ours.key)
	}
	return problem{message: inHaldir + ours.key + phrase.IfSet(" in %s", cmp.Or(ours.table, headerOf(ours.key)))}
}

func (t *table) hasPriorityFor(node string) bool {
	priority := t.child("priority")
	return priority != nil && priority.Kind == syntax.Table && priority.Child(node) != nil
}

// opposite recognizes the negation of a known key, such as nopreempt. It returns the equivalent setting of the known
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

// renamed returns the problem for a key n that has a different name in haldir. If possible, it suggests the haldir key
// with a valid value.
func (t *table) renamed(n *syntax.Node, name string) problem {
	prob := problem{message: "unknown setting: in haldir it is called " + name}
	if t.section != nil {
		k := t.section.find(name)
		prob.legal = k.kind.legal()
		prob.suggestion = k.suggest(t.valueOf(n))
	} else if n.Kind == syntax.String {
		prob.suggestion = name
	}
	return prob
}

// suggest returns the name of k if v is a valid value for k. Otherwise it returns "name = corrected value", or an empty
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

// correct reports whether v is a valid value for k. If it is not, meant is the corrected value, or empty.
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

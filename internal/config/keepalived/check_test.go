package keepalived

import (
	"cmp"
	"strings"
	"testing"
	"time"
)

// TestChecks translates the options that only some types of checkers have.
func TestChecks(t *testing.T) {
	file := `global_defs {
	vrrp_mcast_group4 224.0.0.18
	vrrp_mcast_group6 FF02:0::12
}
` + instance + `virtual_server 192.0.2.1 80 {
	protocol TCP
	lvs_method DR
	real_server 192.0.2.11 80 {
		HTTP_GET {
			nb_get_retry 3
			url {
				path /
				regex "welcome"
				regex_options caseless dotall extended
			}
		}
	}
}
virtual_server 192.0.2.1 25 {
	protocol TCP
	lvs_method DR
	real_server 192.0.2.11 25 {
		SMTP_CHECK {
			host {
				connect_port 26
			}
			host {
				connect_ip 192.0.2.12
			}
			helo_name check
			retry 2
		}
	}
}
`
	text, report := imported(t, file, nil)
	wanted := []string{
		joinLines(
			`expect = { body_regexp = "(?is)welcome" }`,
			`every = "60s"`,
			`every_down = "60s"`,
			`every_doubt = "3s"`,
			`timeout = "5s"`,
			`fall = 4`,
		),
		joinLines(`helo = "check"`, `port = 26`),
		joinLines(`helo = "check"`, `address = "192.0.2.12"`),
	}
	wantAll(t, text, wanted...)
	wantAll(t, report, "extended: regular expressions of Go do not have this option")
	wantNone(t, report, "unknown", "mcast")
}

// A failed server is checked every delay_loop, also if it overrides the delay_loop of its virtual server.
func TestFailedServerKeepsItsRate(t *testing.T) {
	servers := realServer("192.0.2.11 80", "TCP_CHECK {\n}\n") +
		realServer("192.0.2.12 80", "TCP_CHECK {\n}\n") +
		realServer("192.0.2.13 80", "delay_loop 10\nTCP_CHECK {\n}\n")
	text, _ := imported(t, instance+directService("192.0.2.1 80", "delay_loop 6\n"+servers), nil)
	service := loadConfig(t, text).Services[0]
	for i, want := range []time.Duration{6 * time.Second, 6 * time.Second, 10 * time.Second} {
		check := service.ChecksOf(service.Real[i])[0]
		if check.Every != want || check.EveryDown != want || check.EverySteady != want {
			t.Errorf("%v is checked by %v, want every %v in each state", service.Real[i].Address, check, want)
		}
	}
}

// The intervals are those of keepalived 2.2.7, with delay_loop 2.
func TestOnlyAFailedWebServerWaitsForALongerRetryDelay(t *testing.T) {
	tests := map[string]time.Duration{
		"HTTP_GET {\n":                                3 * time.Second,
		"HTTP_GET {\ndelay_before_retry 1\n":          2 * time.Second,
		"HTTP_GET {\nretry 0\ndelay_before_retry 5\n": 5 * time.Second,
		"SSL_GET {\ndelay_before_retry 5\n":           5 * time.Second,
		"TCP_CHECK {\ndelay_before_retry 5\n":         2 * time.Second,
	}
	for check, want := range tests {
		service := directService("192.0.2.1 80", "delay_loop 2\n"+realServer("192.0.2.11 80", check+"}\n"))
		text, _ := imported(t, instance+service, nil)
		if got := loadConfig(t, text).Services[0].Checks[0].EveryDown; got != want {
			t.Errorf("%q: every_down is %v, want %v", check, got, want)
		}
	}
}

// keepalived doesn't ask for more successes from a server that has failed before.
func TestServerReturnsAtItsFirstSuccess(t *testing.T) {
	text, _ := imported(t, instance+directService("192.0.2.1 80", realServer("192.0.2.11 80", "TCP_CHECK {\n}\n")), nil)
	if check := loadConfig(t, text).Services[0].Checks[0]; check.Rise != 1 || check.FlapDamping {
		t.Errorf("the check is %v", check)
	}
}

// TestDevices translates addresses on other interfaces. An address on lo moves to the interface of
// the virtual router.
func TestDevices(t *testing.T) {
	const addresses = "192.0.2.1/24 dev eth0\n\t\t192.0.2.2/32 dev lo\n\t\t192.0.2.3/32 dev eth1 label eth1:web"
	file := strings.Replace(instance, "192.0.2.1/24", addresses, 1)
	text, report := imported(t, file, nil)
	wantAll(t, text, `addresses = ["192.0.2.1/24", "192.0.2.2/32", "192.0.2.3/32 dev eth1 label eth1:web"]`)
	wantAll(t, report, "keepalived.conf:6: dev lo: the address is on the interface of the virtual router")
}

// TestRoutes keeps only the first of several next hops, and replaces the interface that use_vmac
// creates by the one below it.
func TestRoutes(t *testing.T) {
	const file = `vrrp_instance VI_1 {
	interface eth0
	virtual_router_id 51
	use_vmac vrrp.51
	virtual_routes {
		default nexthop via 192.0.2.8 dev vrrp.51 weight 1
	}
	virtual_ipaddress {
		192.0.2.1/24 dev vrrp.51
	}
}
`
	text, report := imported(t, file, nil)
	wantAll(t, text, `addresses = ["192.0.2.1/24"]`, `routes = ["default via 192.0.2.8 dev eth0"]`)
	wantNone(t, report, "nexthop")
}

// TestPorts verifies that haldir checks the same port as keepalived.
func TestPorts(t *testing.T) {
	tests := []struct {
		method, realPort, connectPort string
		wantPortKey                   bool
	}{
		{method: "DR", realPort: "8080", wantPortKey: true},
		{method: "NAT", realPort: "8080"},
		{method: "DR", realPort: "80", connectPort: "80"},
		{method: "DR", realPort: "8080", connectPort: "8080", wantPortKey: true},
		{method: "DR", realPort: "80", connectPort: "8080", wantPortKey: true},
		{method: "NAT", realPort: "8080", connectPort: "8080"},
		{method: "NAT", realPort: "8080", connectPort: "80", wantPortKey: true},
		{method: "NAT", realPort: "0", connectPort: "80"},
	}
	for _, test := range tests {
		connect := ""
		if test.connectPort != "" {
			connect = "connect_port " + test.connectPort
		}
		server := realServer("192.0.2.11 "+test.realPort, "TCP_CHECK {\n"+connect+"\n}\n")
		service := "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlvs_method " + test.method + "\n" + server + "}\n"
		text, _ := imported(t, instance+service, nil)
		checkedPort := cmp.Or(test.connectPort, test.realPort)
		hasPortKey := strings.Contains(text, "\nport = "+checkedPort+"\n")
		if hasPortKey != test.wantPortKey {
			t.Errorf("%+v:\n%s", test, text)
		}
	}
}

// TestDynamicWeight translates a program whose exit status sets the weight.
func TestDynamicWeight(t *testing.T) {
	const server = `virtual_server 192.0.2.1 80 {
	protocol TCP
	lvs_method DR
	real_server 192.0.2.11 80 {
		weight 5
		MISC_CHECK {
			misc_path /bin/ask
			misc_dynamic
		}
	}
}
`
	text, report := imported(t, instance+server, nil)
	wantAll(t, text, "address = \"192.0.2.11\"\nweight = 100\n", "exit_weight = true")
	wantAll(t, report, "After status 0 the weight is 100, not 5")
}

// TestMiscCheckOfEachRealServer keeps the program of each real server, even if the service has all ports.
func TestMiscCheckOfEachRealServer(t *testing.T) {
	real := func(address string) string {
		return "real_server " + address + " 0 {\nMISC_CHECK {\nmisc_path \"/bin/ask " + address + "\"\n}\n}\n"
	}
	service := directService("192.0.2.1 0", real("192.0.2.11")+real("192.0.2.12"))
	text, report := imported(t, instance+service, nil)
	ownChecks := strings.Count(text, "\n[service.real.check]\ntype = \"exec\"\n")
	if ownChecks != 2 {
		t.Errorf("%d real servers have their own check, want 2:\n%s", ownChecks, text)
	}
	wantNone(t, text, "[service.check]")
	wantNone(t, report, "is a comment")
}

// TestReversedWeight omits a tracker with the option reverse. Without its weight, it would make the
// node ineligible.
func TestReversedWeight(t *testing.T) {
	asked := trackedBy("/bin/ask")
	reversed := strings.Replace(asked, "\t\task\n", "\t\task weight 10 reverse\n", 1)
	text, report := imported(t, reversed, nil)
	wantNone(t, text, "track")
	wantAll(t, report, "keepalived.conf:11: ask weight 10 reverse: haldir does not support reverse")
}

// TestTrackedFiles accepts any name in a list of tracked files.
func TestTrackedFiles(t *testing.T) {
	tracking := withLines(instance, "\ttrack_file {\n\t\tfiles\n\t}")
	text, report := imported(t, "track_file files {\n\tfile /run/load\n}\n"+tracking, nil)
	wantAll(t, text, `track = [{ file = "/run/load", number = true }]`)
	wantNone(t, report, "unknown")
}

// TestTimesOfZero ignores a time of 0, as keepalived does. The time of the enclosing block applies,
// or the default.
func TestTimesOfZero(t *testing.T) {
	router := strings.Replace(tracked, "COMMAND\"", "/bin/ask\"\n\tinterval 0", 1)
	router = withLines(router, "\tadvert_int 0")
	file := globals("vrrp_version 3") + router + `virtual_server 192.0.2.1 53 {
	delay_loop 0
	protocol UDP
	lvs_method DR
	real_server 192.0.2.11 53 {
		delay_loop 7
		DNS_CHECK {
			delay_loop 0
			connect_timeout 0
		}
	}
}
`
	text, report := imported(t, file, nil)
	wanted := []string{
		`track = [{ name = "ask", script = ["/bin/ask"], every = "1s"`,
		joinLines(`every = "7s"`, `every_down = "7s"`, `every_doubt = "7s"`, `timeout = "5s"`, `fall = 4`),
	}
	wantAll(t, text, wanted...)
	wantNone(t, text, "interval")
	wantNone(t, report, "delay_loop")
}

// TestNetworks uses a prefix length only where keepalived does, and ignores it elsewhere.
func TestNetworks(t *testing.T) {
	router := withLines(instance, "\tunicast_src_ip 192.0.2.11/24\n\tunicast_peer {\n\t\t192.0.2.12/24\n\t}")
	file := router + `virtual_server_group G {
	192.0.2.64/30 80
	192.0.2.69/30 80
}
virtual_server group G {
	protocol TCP
	lvs_method DR
	real_server 192.0.2.21/24 80 {
	}
}
`
	text, report := imported(t, file, nil)
	wanted := []string{
		`peers = ["192.0.2.11", "192.0.2.12"]`,
		`listen = ["192.0.2.64-192.0.2.67:80"]`,
		`address = "192.0.2.21"`,
	}
	for _, want := range wanted {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if !strings.Contains(report, "192.0.2.69/30: not the first address of its network, so keepalived ignores it") {
		t.Errorf("the report is\n%s", report)
	}
}

// TestRules gives each routing rule a different priority.
func TestRules(t *testing.T) {
	ruled := withLines(instance, "\tvirtual_rules {\n\t\tfrom 192.0.2.1 table 7\n\t}")
	renumber := strings.NewReplacer("VI_1", "VI_2", "51", "52", "192.0.2.1", "192.0.2.2")
	second := renumber.Replace(ruled)
	text, _ := imported(t, ruled+second, nil)
	wantAll(t, text, "priority 16384", "priority 16383")
}

func TestTranslations(t *testing.T) {
	inside := func(text string) string { return withLines(instance, text) }
	group := secondInstance + "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\n"
	const weighted = "track_script {\nask weight -20\n}\n"
	ask := "vrrp_script ask {\nscript /bin/ask\n}\n"
	service := func(listen string) string {
		return directService(listen, "real_server 192.0.2.11 0 {\n}\n")
	}
	tests := []struct{ name, text, want, says string }{
		{
			name: "auth_hmac",
			text: inside("auth_hmac {\nkey 1 file:/x\nactive_key 1\nmode receive-only\n}"),
			want: "hmac = \"receive\"",
			says: "keepalived.conf:2: auth_hmac: write its keys to /etc/haldir/pair.key",
		},
		{
			name: "auth_hmac that signs nothing",
			text: inside("auth_hmac {\nkey 1 file:/x\nactive_key 1\nmode receive-only\n}"),
			want: "",
			says: "keepalived.conf:5: mode receive-only: haldir drops adverts with a wrong signature only with",
		},
		{
			name: "auth_hmac that accepts unsigned adverts",
			text: inside("auth_hmac {\nkey 1 file:/x\nactive_key 1\nmode permissive\n}"),
			want: "hmac = \"permissive\"",
			says: "keepalived.conf:5: mode permissive: haldir drops adverts with a wrong signature only with",
		},
		{
			name: "auth_hmac without a key",
			text: inside("auth_hmac {\nkey 1 file:/x\n}"),
			want: "",
			says: "keepalived.conf:2: auth_hmac: left out",
		},
		{
			name: "auth_hmac with an unknown setting",
			text: inside("auth_hmac {\nkey 1 file:/x\nactive_key 2\n}"),
			want: "",
			says: "keepalived.conf:2: auth_hmac: left out",
		},
		{
			name: "auth_hmac and a password",
			text: inside("version 2\nauthentication {\nauth_type PASS\nauth_pass x\n}\n" +
				"auth_hmac {\nkey 1 file:/x\nactive_key 1\n}"),
			want: "version = 2\nhmac = \"enforce\"",
			says: "write its keys",
		},
		{
			name: "auth_hmac in strict mode",
			text: inside("strict_mode on\nauth_hmac {\nkey 1 file:/x\nactive_key 1\nmode permissive\n}"),
			want: "hmac = \"enforce\"",
		},
		{
			name: "v3_checksum_as_v2",
			text: inside("version 3\nv3_checksum_as_v2"),
			want: "checksum = \"rfc9568\"",
		},
		{
			name: "AH",
			text: inside("authentication {\nauth_type AH\nauth_pass x\n}"),
			want: "version = 2\npriority",
			says: "keepalived.conf:3: AH: haldir does not understand it",
		},
		{
			name: "weight in a sync group",
			text: ask + instance + group + weighted + "}\n",
			want: `members = ["VI_1", "VI_2"]` + "\n" +
				`track = [{ name = "ask", script = ["/bin/ask"], every = "1s", fall = 1, rise = 1, user = "root", weight = -20 }]`,
		},
		{
			name: "weight in a member",
			text: ask + inside(weighted) + group + "}\n",
			want: "addresses = [\"192.0.2.1/24\"]\n\n",
			says: "keepalived.conf:6: ask weight -20: keepalived ignores this tracker",
		},
		{
			name: "weight in a member, as in keepalived 1",
			text: ask + inside(weighted) + group + "global_tracking\n}\n",
			want: "weight = -20",
		},
		{
			name: "quorum_max",
			text: "vrrp_track_process ask {\nprocess rogue\nquorum_max 0\n}\n" + inside("track_process {\nask\n}"),
			want: `["/bin/sh", "-c", "n=$(pgrep -cx rogue); [ $n -ge 0 ] && [ $n -le 0 ]"]`,
		},
		{
			name: "track_file with weight 0",
			text: "track_file ask {\nfile /run/down\nweight 0\n}\n" + inside("track_file {\nask\n}"),
			want: `["/bin/sh", "-c", "! grep -qs '[1-9]' \"$0\"", "/run/down"]`,
		},
		{
			name: "track_file with a weight",
			text: "track_file ask {\nfile /run/down\nweight 2\n}\n" + inside("track_file {\nask\n}"),
			want: `{ file = "/run/down", number = true }`,
			says: "keepalived.conf:3: weight 2: haldir adds the number",
		},
		{
			name: "all ports",
			text: instance + service("fwmark 1") + service("192.0.2.1 0"),
			want: "fwmark = 2\nforward = \"dr\"\npersistence = \"6m\"\n",
		},
		{
			name: "no vrrp_instance",
			text: service("192.0.2.1 80"),
			want: "load = \"always\"",
			says: "If routes (OSPF, BGP) lead clients to several nodes today",
		},
	}
	for _, test := range tests {
		text, report := imported(t, test.text, nil)
		if !strings.Contains(text, test.want) || !strings.Contains(report, test.says) {
			t.Errorf("%s: no %q or %q in\n%s\n%s", test.name, test.want, test.says, text, report)
		}
	}
}

package keepalived

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const instance = `vrrp_instance VI_1 {
	interface eth0
	virtual_router_id 51
	virtual_ipaddress {
		192.0.2.1/24
	}
}
`

// Mistakes have the same effect as in keepalived, and are reported.
func TestBadInput(t *testing.T) {
	const held = `addresses = ["192.0.2.1/24"]`
	line := func(text string) string {
		return withLines(instance, "\t"+text)
	}
	instanceAt := strings.Index(tracked, "vrrp_instance")
	scriptBlock := strings.Replace(tracked[:instanceAt], "COMMAND", "pidof nginx", 1)
	instanceBlock := tracked[instanceAt:]
	tests := []struct{ name, text, want, says string }{
		{
			name: "truncated",
			text: instance + "vrrp_instance VI_2 {\n\tinterface eth1\n",
			want: held,
			says: "keepalived.conf:8: vrrp_instance VI_2: the file ends inside this block",
		},
		{
			name: "Windows",
			text: strings.ReplaceAll(instance, "\n", "\r\n"),
			want: held,
		},
		{
			name: "Latin-1",
			text: "# Gr\xfc\xdfe\n" + instance,
			want: held,
		},
		{
			name: "byte order mark",
			text: "\xef\xbb\xbf" + instance,
			want: held,
		},
		{
			name: "UTF-16",
			text: utf16(instance),
			want: held,
		},
		{
			name: "missing include",
			text: instance + "include conf.d/*.conf\n",
			want: held,
			says: "keepalived.conf:8: conf.d/*.conf: keepalived ignores this include",
		},
		{
			name: "circular include",
			text: instance + "include keepalived.conf\n",
			want: held,
			says: "keepalived.conf:8: keepalived.conf: keepalived.conf includes itself",
		},
		{
			name: "missing closing brace",
			text: strings.Replace(instance, "\tvirtual_ipaddress", "\tauthentication {\n\tvirtual_ipaddress", 1),
			want: "addresses = []",
			says: "keepalived.conf:5: virtual_ipaddress: keepalived ignores this here",
		},
		{
			name: "unknown block",
			text: strings.Replace(instance, "\tvirtual_ipaddress", "\tauthentcation {\n\t}\n\tvirtual_ipaddress", 1),
			want: "addresses = []",
			says: "keepalived.conf:4: authentcation: unknown to keepalived, which ignores it (did you mean authentication?)",
		},
		{
			name: "extra closing brace",
			text: instance + "}\n",
			want: held,
		},
		{
			name: "semicolon after an address",
			text: strings.Replace(instance, "/24", ";", 1),
			want: "addresses = []",
			says: "keepalived.conf:5: 192.0.2.1;: not an address, so keepalived ignores it",
		},
		{
			name: "semicolon after a tracker",
			text: strings.Replace(trackedBy("pidof nginx"), "\t\task\n", "\t\task;\n", 1),
			want: held,
			says: "keepalived.conf:11: ask;: keepalived ignores it, because no such script",
		},
		{
			name: "unpaired quotation mark",
			text: line(`notify "/bin/ask`),
			want: held,
			says: "keepalived.conf:2: notify \"/bin/ask: has an unpaired quotation mark",
		},
		{
			name: "address and port in one word",
			text: instance + directService("192.0.2.1 80", "real_server 192.0.2.2:80 {\n}\n"),
			want: held,
			says: "keepalived.conf:11: real_server 192.0.2.2:80: not an address",
		},
		{
			name: "names of other nodes",
			text: "@one global_defs {\n@one }\n" + instance,
			want: held,
			says: "keepalived.conf: @one: no line with @ is for lvs1",
		},
		{
			name: "auth_type in lower case",
			text: line("authentication {\n\tauth_type pass\n\tauth_pass secret\n\t}"),
			want: held,
			says: "keepalived.conf:2: authentication: keepalived sends no password",
		},
		{
			name: "block in one line",
			text: line("authentication { auth_type PASS auth_pass secret }"),
			want: held,
			says: "keepalived.conf:2: authentication: keepalived sends no password",
		},
		{
			name: "lvs_method in lower case",
			text: instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlb_kind dr\nreal_server 192.0.2.2 80 {\n}\n}\n",
			want: `forward = "nat"`,
			says: "keepalived.conf:8: virtual_server 192.0.2.1 80: has no lvs_method that keepalived knows",
		},
		{
			name: "scheduler in upper case",
			text: instance + "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlb_kind DR\nlb_algo RR\n" +
				"real_server 192.0.2.2 80 {\n}\n}\n",
			want: held,
			says: "keepalived.conf:11: lb_algo RR: not a scheduler, so keepalived ignores it",
		},
		{
			name: "no protocol",
			text: instance + "virtual_server 192.0.2.1 80 {\nlb_kind DR\nreal_server 192.0.2.2 80 {\n}\n}\n",
			want: `protocol = "udp"`,
			says: "keepalived.conf:8: virtual_server 192.0.2.1 80: has no protocol, so keepalived uses UDP",
		},
		{
			name: "sync group without a list",
			text: instance + secondInstance + "vrrp_sync_group G {\nVI_1\n}\n",
			want: held,
			says: "keepalived.conf:16: VI_1: unknown to keepalived",
		},
		{
			name: "not an address",
			text: strings.Replace(instance, "\t\t192.0.2.1/24\n", "\t\t192.0.2.1/24\n\t\t192.0.2.256\n", 1),
			want: held,
			says: "keepalived.conf:6: 192.0.2.256: not an address",
		},
		{
			name: "not a number",
			text: line("priority 150;"),
			want: "priority = { lvs1 = 100, lvs2 = 90 }",
			says: "keepalived.conf:2: priority 150;: not a number from 1 to 255, so keepalived uses 100",
		},
		{
			name: "misspelt priority of a master",
			text: line("state MASTER\n\tprioritiy 150"),
			want: "priority = { lvs1 = 255, lvs2 = 90 }",
			says: "keepalived.conf:1: vrrp_instance VI_1: has state MASTER and no priority, so its priority is 255",
		},
		{
			name: "equals sign",
			text: line("priority = 150"),
			want: "priority = { lvs1 = 100, lvs2 = 90 }",
			says: "keepalived.conf:2: priority = 150: not a number",
		},
		{
			name: "keyword of keepalived 1",
			text: line("notify_primary /bin/ask"),
			want: held,
			says: "keepalived.conf:2: notify_primary: unknown to keepalived",
		},
		{
			name: "addresses of two families",
			text: strings.Replace(instance, "\t\t192.0.2.1/24\n", "\t\t192.0.2.1/24\n\t\t2001:db8::1/64\n", 1),
			want: held,
			says: "keepalived.conf:6: 2001:db8::1/64: keepalived ignores it, because the first address has a different family",
		},
		{
			name: "no interface",
			text: secondInstance + strings.Replace(instance, "interface eth0", "", 1),
			want: `addresses = ["192.0.2.2/24"]`,
			says: "keepalived.conf:8: vrrp_instance VI_1: has no interface, so keepalived ignores it",
		},
		{
			name: "hexadecimal virtual_router_id",
			text: secondInstance + strings.Replace(instance, "51", "0x33", 1),
			want: `addresses = ["192.0.2.2/24"]`,
			says: "keepalived.conf:8: vrrp_instance VI_1: has no virtual_router_id from 1 to 255",
		},
		{
			name: "two names in a line",
			text: line("track_interface {\n\t\teth1 eth2 weight -9\n\t}"),
			want: held,
			says: "keepalived.conf:3: eth1 eth2 weight -9: keepalived ignores the line",
		},
		{
			name: "undefined variable",
			text: line("authentication {\n\tauth_type PASS\n\tauth_pass $PASS\n\t}"),
			want: `authentication = "$PASS"`,
			says: "keepalived.conf:4: $PASS: is not defined, so keepalived reads it as text",
		},
		{
			name: "script defined later",
			text: instanceBlock + scriptBlock,
			want: held,
			says: "keepalived.conf:8: ask: keepalived ignores it, because its vrrp_script (keepalived.conf:11) " +
				"is defined below this vrrp_instance, so it was left out. " +
				"To track it, move the vrrp_script above the vrrp_instance and import again",
		},
		{
			name: "script defined nowhere",
			text: instanceBlock,
			want: held,
			says: "keepalived.conf:8: ask: keepalived ignores it, because no such script is defined before it",
		},
		{
			name: "arguments without quotes",
			text: line("notify_master /bin/ask master"),
			want: held,
			says: "keepalived.conf:2: notify_master /bin/ask master: keepalived reads master as a user",
		},
		{
			name: "endless variables",
			text: instance + "$A=${B}\n$B=${A}\nvrrp_script ${A} {\n}\n",
			want: held,
			says: "keepalived.conf:10: vrrp_script ${",
		},
		{
			name: "port that is in use",
			text: instance +
				directService("192.0.2.1 0", "real_server 192.0.2.2 0 {\n}\n") +
				directService("192.0.2.1 80", "real_server 192.0.2.2 80 {\n}\n"),
			want: held,
			says: "keepalived.conf:14: [[service]]: is only a comment in the result: " +
				"tcp 192.0.2.1:80 is already in use, at keepalived.conf:8",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			text, report := imported(t, test.text, nil)
			wantAll(t, text, test.want)
			wantAll(t, report, test.says)
			if test.says == "" && report != "" {
				t.Errorf("the report is not empty:\n%s", report)
			}
		})
	}
}

// utf16 writes ASCII as Windows does.
func utf16(text string) string {
	const byteOrderMark = "\xff\xfe"
	characters := strings.Split(text, "")
	return byteOrderMark + strings.Join(characters, "\x00") + "\x00"
}

// TestProgramsOfServices translates the programs that keepalived runs for a pool and its real servers.
func TestProgramsOfServices(t *testing.T) {
	file := instance + `virtual_server 192.0.2.1 3306 {
	protocol TCP
	lvs_method DR
	quorum_down "/usr/local/bin/page mail" root
	real_server 192.0.2.11 3306 {
		notify_down /usr/local/bin/mysql.sh root
		notify_up "/usr/local/bin/page up" root
		TCP_CHECK {
		}
	}
	real_server 192.0.2.12 3306 {
		notify_down /usr/local/bin/mysql.sh root
		notify_up "/usr/local/bin/page 12" root
		TCP_CHECK {
		}
	}
}
`
	scripts := map[string]string{"/usr/local/bin/mysql.sh": "#!/bin/sh\npkill keepalived\n"}
	text, report := imported(t, file, scripts)
	const want = `[service.notify]
quorum_lost = ["/usr/local/bin/page", "mail"]
real_down = ["/usr/local/bin/mysql.sh"]
real_up = ["/usr/local/bin/page", "up"]
user = "root"
`
	wantAll(t, text, want, `track = [{ service = "mysql", below = "quorum" }]`)
	wantAll(t, report, "keepalived.conf:20: notify_up /usr/local/bin/page 12 root: was left out, "+
		"because all real servers of a service share one program, that of line 14")
}

func TestOtherFiles(t *testing.T) {
	const templateText = "vrrp_script a {\nscript \"docker inspect -f '{{.State}}' a\"\n}\nvrrp_instance {{ name }} {\n}\n"
	template := fstest.MapFS{"a": {Data: []byte(templateText)}}
	_, err := Import(template, []Source{{Path: "/a", Name: "a"}})
	if err == nil || !strings.Contains(err.Error(), "a:4: this is a template") {
		t.Errorf("a template: %v", err)
	}
	variable := withLines(instance, "\tpriority ${PRIORITY}")
	const valuePerNode = "@lvs1 $PRIORITY=150\n@lvs2 $PRIORITY=100\n"
	container := fstest.MapFS{"a": {Data: []byte(valuePerNode + variable)}}
	_, err = Import(container, []Source{{Node: "lvs3", Path: "/a", Name: "a"}})
	if err == nil {
		t.Fatal("a variable that is set for other nodes is accepted")
	}
	wantAll(t, err.Error(), "a:4: ${PRIORITY} is not defined", "no line with @ is for lvs3")
	if _, err := Import(container, []Source{{Path: "/a", Name: "a"}}); err != nil {
		t.Errorf("a variable that is set for all nodes: %v", err)
	}
	tests := map[string]string{
		"empty":  "",
		"nginx":  "server {\n  listen 80;\n}\n",
		"haldir": "[[vrrp]]\nname = \"edge\"\n",
		"binary": "\x7fELF\x00\x01{}{}",
	}
	for name, text := range tests {
		files := fstest.MapFS{"a": {Data: []byte(text)}}
		_, err := Import(files, []Source{{Path: "/a", Name: "a"}})
		if err == nil || !strings.Contains(err.Error(), "a: not a keepalived configuration") {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, err = Import(fstest.MapFS{}, []Source{{Path: "/a", Name: "a"}})
	if err == nil || !strings.Contains(err.Error(), "reading a: ") {
		t.Errorf("a file that is missing: %v", err)
	}
}

// TestSample recognises the sample file of Debian's package.
func TestSample(t *testing.T) {
	const name = "/etc/keepalived/keepalived.conf.sample"
	testenv.Long(t)
	testenv.Program(t, "keepalived", "keepalived")
	_, err := Import(os.DirFS("/"), []Source{{Path: name, Name: name}})
	if !errors.Is(err, ErrSample) {
		t.Errorf("got %v", err)
	}
}

func TestManyServers(t *testing.T) {
	testenv.Long(t)
	var b strings.Builder
	b.WriteString(instance)
	const many = 10_000
	const service = `virtual_server 192.0.2.1 %d {
	lb_kind DR
	protocol TCP
	real_server 192.0.2.11 %d {
		TCP_CHECK {
		}
	}
}
`
	for port := 1; port <= many; port++ {
		fmt.Fprintf(&b, service, port, port)
	}
	text, _ := imported(t, b.String(), nil)
	if n := strings.Count(text, "\n[[service]]\n"); n != many {
		t.Errorf("%d services, want %d", n, many)
	}
}

// Each keyword of keepalived that matters changes the result or the report.
func TestNothingIsDroppedInSilence(t *testing.T) {
	instanceAt := strings.Index(tracked, "vrrp_instance")
	tracking := tracked[instanceAt:]
	inService := func(lines string) string {
		return instance + directService("192.0.2.1 80", lines)
	}
	inRealServer := func(lines string) string {
		return inService(realServer("192.0.2.11 80", lines))
	}
	// around has a file for each kind of block. KEY marks the place of a keyword in that block.
	around := map[string]string{
		"":                "KEY\n" + instance,
		"global_defs":     "global_defs {\nKEY\n}\n" + instance,
		"vrrp_instance":   "vrrp_instance VI_1 {\nKEY\n" + strings.TrimPrefix(instance, "vrrp_instance VI_1 {\n"),
		"vrrp_sync_group": instance + secondInstance + "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\nKEY\n}\n",
		"vrrp_script":     strings.Replace(tracked, "script \"COMMAND\"", "script /bin/ask\nKEY", 1),
		"virtual_server": inService("lvs_sched sh\nquorum 2\nKEY\n" +
			realServer("192.0.2.11 80", "weight 9\nHTTP_GET {\n}\n") +
			realServer("192.0.2.12 80", "")),
		"real_server": inRealServer("HTTP_GET {\n}\nKEY\n"),
		"url":         inRealServer("HTTP_GET {\nurl {\nKEY\n}\n}\n"),
		"vrrp_track_process": "vrrp_track_process ask {\nprocess a\nKEY\n}\n" +
			strings.Replace(tracking, "track_script", "track_process", 1),
		"track_file": "track_file ask {\nfile /a\nKEY\n}\n" + strings.Replace(tracking, "track_script", "track_file", 1),
	}
	checks := []string{
		"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "MISC_CHECK", "PING_CHECK", "UDP_CHECK",
	}
	for _, check := range checks {
		own := ""
		if check == "MISC_CHECK" {
			own = "misc_path /bin/ask\n"
		}
		around[check] = inRealServer(check + " {\n" + own + "KEY\n}\n")
	}
	// These are the default, or have no effect in these files.
	silent := []string{
		"global_defs script_user", "global_defs enable_script_security", "global_defs set_supplementary_groups",
		"vrrp_instance accept", "vrrp_instance preempt", "vrrp_instance interface", "vrrp_instance virtual_router_id",
		"vrrp_instance v3_checksum_as_v2",
		"vrrp_sync_group global_tracking", "vrrp_sync_group sync_group_tracking_weight",
		"vrrp_script init_fail",
		"url regex_options",
		"MISC_CHECK delay_before_retry", "PING_CHECK connect_port", "vrrp_instance old_unicast_checksum",
	}
	for block, file := range around {
		parent := &statement{known: keywords[block]}
		withoutKey := strings.Replace(file, "KEY", "", 1)
		before, reportBefore := imported(t, withoutKey, nil)
		for key, explanation := range keywords[block] {
			if explanation == noNeed || explanation == aboutMail {
				continue
			}
			text := key + " 7"
			if parent.takesBlock(key) {
				text += " { 192.0.2.77 }"
			}
			withKey := strings.Replace(file, "KEY", text, 1)
			after, report := imported(t, withKey, nil)
			unchanged := after == before && report == reportBefore
			mayBeSilent := slices.Contains(silent, block+" "+key)
			if unchanged && !mayBeSilent {
				t.Errorf("%s in %q has no effect, and is not reported", key, block)
			}
		}
	}
}

func FuzzImport(f *testing.F) {
	f.Add(instance)
	f.Add(tracked)
	f.Add(`$A= \
 vrrp_instance V${N} { \
 interface eth0 \
 }
~SEQ(N, 1, 3) $A
~LST({A,B},{1,2},{3,4}) @x virtual_server ${A}.0.0.1 80 {
}
`)
	f.Add(`virtual_server group G {
 lb_kind TUN type gue port 6080
 real_server ::1 {
 SSL_GET {
 url {
 status_code 200-299 x
}
}
}
}
virtual_server_group G {
 192.0.2.1-9 80
}
`)
	maxBytes = 1 << 14
	f.Fuzz(func(t *testing.T, text string) {
		files := fstest.MapFS{"a": {Data: []byte(text)}}
		result, err := Import(files, []Source{{Path: "/a", Name: "a"}})
		if errors.Is(err, errBug) {
			t.Errorf("%v\n%s", err, result.Text)
		}
		_, _ = ImportIPVS("a", strings.NewReader(text))
	})
}

// With connection synchronisation, the backup needs the services whose connections it receives.
func TestConnectionSyncLoadsServicesOnBackup(t *testing.T) {
	service := func(port, settings string) string {
		server := realServer("192.0.2.11 "+port, "TCP_CHECK {\n}\n")
		return "virtual_server 192.0.2.1 " + port + " {\nprotocol TCP\n" + settings + server + "}\n"
	}
	file := globals("lvs_sync_daemon eth0 VI_1") + instance +
		service("80", "lvs_method TUN\n") +
		service("81", "lvs_method DR\npersistence_timeout 60\n") +
		service("82", "lvs_method DR\n")
	text, _ := imported(t, file, nil)
	if n := strings.Count(text, "load = \"always\""); n != 2 {
		t.Errorf("%d services are loaded always, want 2:\n%s", n, text)
	}
}

func TestEscapesInQuotes(t *testing.T) {
	tests := map[string]string{
		`"a\tb"`:      "a\tb",
		`"\101\1012"`: "AA2",
		`"\x41\x4g"`:  "A\x04g",
		`"\777"`:      "\xff",
		`"\xg"`:       "xg",
		`"\ä\""`:      `ä"`,
	}
	for text, want := range tests {
		got, _ := command(text)
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
	}
}

func TestNestingIsLimited(t *testing.T) {
	nested := func(depth int) error {
		blocks := strings.Repeat("vrrp_script a {\n", depth) + strings.Repeat("}\n", depth)
		text := instance + blocks + "include /missing/*.conf\n"
		files := fstest.MapFS{"a": {Data: []byte(text)}}
		_, err := Import(files, []Source{{Path: "/a", Name: "a"}})
		return err
	}
	err := nested(32)
	if err == nil || !strings.Contains(err.Error(), "the included files are missing") {
		t.Errorf("32 levels were not read to the end: %v", err)
	}
	err = nested(33)
	if err == nil || !strings.Contains(err.Error(), "a:40: blocks are nested more than 32 levels deep") {
		t.Errorf("33 levels: %v", err)
	}

	chain := map[string]string{}
	for i := range 40 {
		name := fmt.Sprint("/etc/keepalived/", i)
		chain[name] = fmt.Sprint("include ", i+1)
	}
	_, report := imported(t, instance+"include 0\n", chain)
	if !strings.Contains(report, "includes are nested more than 32 levels deep: 31 was not read") {
		t.Errorf("a chain of includes:\n%s", report)
	}
}

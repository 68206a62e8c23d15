package keepalived

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Package test/imported compares these and many more virtual servers with the real keepalived.
func TestVirtualServers(t *testing.T) {
	first, second := realServer("192.0.2.11 80", ""), realServer("192.0.2.12 80", "")
	firstWith := func(lines string) string { return realServer("192.0.2.11 80", lines+"\n") }
	const sorry = "sorry_server 192.0.2.19 80\n"
	tests := []struct {
		name, lines string
		want, not   string // in the result
		says        string // in the report, which is empty otherwise
	}{
		{name: "persistence 0", lines: "persistence_timeout 0\n" + first, not: "persistence"},
		{
			name: "persistence without a time", lines: "persistence_timeout\n" + first, want: `persistence = "6m"`,
			says: "expire_quiescent_template",
		},
		{
			name: "persistence too long", lines: "persistence_timeout 2678401\n" + first, not: "persistence",
			says: "not a number from 1 to 2678400, so keepalived ignores it",
		},
		{
			name:  "persistence 0 with a mask",
			lines: "persistence_timeout 0\npersistence_granularity 255.255.255.0\n" + first,
			want:  "persistence = \"6m\"\npersistence_mask = \"255.255.255.0\"",
			says:  "expire_quiescent_template",
		},
		{name: "the method of all servers", lines: firstWith("lvs_method TUN"), want: `forward = "tun"`},
		{
			name: "several methods", lines: firstWith("lvs_method TUN") + second + realServer("192.0.2.13 80", ""),
			want: `forward = "dr"`, says: "real_server 192.0.2.11 80: has the method TUN, but a service has only one",
		},
		{
			name: "NAT to another port beside DR", lines: first + realServer("10.1.0.13 8080", "lvs_method NAT\n"),
			says: "until you set it up for DR at the port of the service",
		},
		{
			name: "the method of the sorry server", lines: sorry + "sorry_server_lvs_method NAT\n" + first,
			want: `forward = "dr"`, says: "sorry_server 192.0.2.19 80: has the method NAT",
		},
		{name: "one server at a time", lines: sorry + first, want: `sorry = "192.0.2.19"`, not: "drain"},
		{name: "the sorry server of a pool", lines: sorry + first + second, not: "drain"},
		{name: "one web server at a time", lines: sorry + firstWith(getsPage), want: `drain = "0s"`},
		{
			name: "the sorry server of web servers", lines: sorry + firstWith(getsPage) + realServer("192.0.2.12 80", getsPage),
			not: "drain", says: "where keepalived cuts them",
		},
		{
			name: "an inhibited standby", lines: sorry + "sorry_server_inhibit\n" + first,
			want: `drain = "5m"`, says: "raise drain",
		},
		{
			name: "the virtual address as the sorry server", lines: "sorry_server 192.0.2.1\n" + first,
			want: `sorry = "local"`,
		},
		{
			name: "a real server as the sorry server", lines: "sorry_server 192.0.2.11\n" + first,
			want: "# sorry", not: "drain", says: `set panic = "1%"`,
		},
		{
			name:  "large weights",
			lines: "quorum 100000\n" + firstWith("weight 100000") + realServer("192.0.2.12", "weight 10\n"),
			want: "quorum = 50000\n[[service.real]]\naddress = \"192.0.2.11\"\nweight = 50000\n" +
				"[[service.real]]\naddress = \"192.0.2.12\"\nweight = 5\n",
			says: "were divided by 2",
		},
		{name: "a semicolon", lines: firstWith("weight 5;"), want: "weight = 5\n", says: "keepalived reads it as 5"},
		{name: "a port with DR", lines: realServer("192.0.2.11 8080", ""), says: "keepalived sends clients to port 80 too"},
		{
			name: "retry 0 outside a check", lines: "retry 0\n" + firstWith("TCP_CHECK {\n}"),
			want: "fall = 2", says: "ignores it",
		},
		{name: "a keyword without a value", lines: "quorum\n" + first, says: "quorum: has no value"},
	}
	_, usual := importPair(t, instance, instance)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			file := instance + directService("192.0.2.1 80", test.lines)
			text, report := importPair(t, file, file)
			wantAll(t, text, test.want)
			wantAll(t, report, test.says)
			if test.not != "" {
				wantNone(t, text, test.not)
			}
			if test.says == "" && report != usual {
				t.Errorf("the report is\n%s", report)
			}
		})
	}
}

func TestLeftoverOfTheSampleTakesNoAddress(t *testing.T) {
	leftover := directService("10.10.10.2 1358", realServer("192.168.200.2 1358", ""))
	text, report := imported(t, instance+leftover, nil)
	wantAll(t, text, "# [[service]]")
	wantNone(t, text, "also", "\n[[service]]")
	wantAll(t, report, "virtual_server 10.10.10.2 1358: is from the sample file")

	holder := strings.Replace(instance, "192.0.2.1/", "10.10.10.2/", 1)
	inUse := map[string]string{
		"an instance has its address": holder + leftover,
		"its address is static":       "static_ipaddress {\n10.10.10.2/24 dev eth0\n}\n" + instance + leftover,
		"it has its own servers":      instance + strings.Replace(leftover, "192.168.200.2", "10.10.10.7", 1),
	}
	for name, file := range inUse {
		text, report := imported(t, file, nil)
		announced := strings.Contains(report, "10.10.10.2: belongs to no vrrp_instance, so the master will now take it")
		if !strings.Contains(text, "\n[[service]]") || announced != strings.Contains(text, "\nalso = ") {
			t.Errorf("%s:\n%s\n%s", name, text, report)
		}
	}
}

const getsPage = "HTTP_GET {\nurl {\npath /\n}\n}\n"

func TestReportPredictsTheDefaultsOfAPool(t *testing.T) {
	onPort := func(port string) string { return strings.Replace(getsPage, "{", "{\nconnect_port "+port, 1) }
	for _, checks := range []string{
		connects, getsPage, onPort("3306"), onPort("9200"), getsPage + connects,
		getsPage + "MISC_CHECK {\nmisc_path /bin/true\n}\n",
	} {
		text, report := imported(t, withDatabase(checks, ""), nil)
		c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1"})
		testenv.Must(t, err)
		derived := c.Services[0].Pool.Derived
		saysCut := strings.Contains(report, "loses its connections at once")
		if saysCut == derived.Drains || strings.Contains(report, `panic = "0%"`) != derived.Panics {
			t.Errorf("%s\nhas the defaults %+v, but the report is\n%s", text, derived, report)
		}
	}
}

func TestDrainIsNotAdvisedForDestinationHashing(t *testing.T) {
	_, report := imported(t, withDatabase(connects, "lvs_sched sh\n"), nil)
	wantAll(t, report, `on_failure = "drain"`)
	_, report = imported(t, withDatabase(connects, "lvs_sched dh\n"), nil)
	wantAll(t, report, "loses its connections at once")
	wantNone(t, report, "drain")
}

func TestBothImportsNameTheSettingForAPersistentService(t *testing.T) {
	const advice = "set expire_quiescent_template = false under [ipvs]"
	tests := []struct {
		line, option string
		want         bool
	}{
		{line: "persistence_timeout 600", option: "-p 600", want: true},
		{line: "persistence_timeout 0"},
	}
	for _, test := range tests {
		service := directService("192.0.2.1 80", test.line+"\n"+realServer("192.0.2.11 80", ""))
		text, report := imported(t, instance+service, nil)
		table := "-A -t 192.0.2.1:80 -s wlc " + test.option + "\n-a -t 192.0.2.1:80 -r 192.0.2.11:80 -g -w 0\n"
		result, err := ImportIPVS("table", strings.NewReader(table))
		if err != nil {
			t.Fatal(err)
		}
		for _, report := range []string{report, reportOf(result)} {
			if strings.Contains(report, advice) != test.want {
				t.Errorf("%+v: the report is\n%s", test, report)
			}
		}
		wantNone(t, text+result.Text, "expire_quiescent_template")
	}
}

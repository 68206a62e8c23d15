package keepalived

import (
	"strings"
	"testing"
)

func TestRouteOrRuleThatWouldLoseAWordBecomesAComment(t *testing.T) {
	tests := []struct{ list, line, lost string }{
		{"rules", "from 192.0.2.1/32 ipproto 17 table 100", "ipproto"},
		{"rules", "from 192.0.2.1/32 table 100 not", "not"},
		{"rules", "not from 192.0.2.1/32 table 100", "not"},
		{"rules", "from 192.0.2.1/32 table 100 suppress_prefixlength 0", "suppress_prefixlength"},
		{"rules", "inet6 from 192.0.2.1/32 table 100", "inet6"},
		{"routes", "10.0.0.0/8 mtu lock 1400 via 192.0.2.9", "mtu"},
		{"routes", "local 10.0.0.0/8 dev eth0", "local"},
		{"routes", "throw 10.0.0.0/8 table 7", "throw"},
		{"routes", "10.0.0.0/8 via 192.0.2.8 or 192.0.2.9", "or"},
		{"routes", "default nexthop via 192.0.2.8 nexthop via 192.0.2.9", "nexthop ... nexthop"},
		{"routes", "10.0.0.0/8 dev eth0 scope host", "scope host"},
		{"routes", "inet6 default dev eth0", "inet6"},
	}
	for _, test := range tests {
		result := importList(t, "virtual_"+test.list, []string{test.line})
		wantNone(t, comments().ReplaceAllString(result.Text, ""), test.list)
		if strings.Count(result.Text, quote(test.line)) != 1 {
			t.Errorf("%s should be in one comment:\n%s", test.line, result.Text)
		}
		if len(result.Notes) != 1 || result.Notes[0].Kind != Do {
			t.Errorf("%s: the report is\n%s", test.line, reportOf(result))
		}
		wantAll(t, reportOf(result), "`"+test.lost+"`")
	}
}

func TestRoutesKeepTheirMeaning(t *testing.T) {
	tests := map[string]string{
		"0.0.0.0/0 gw 192.0.2.9":         "default via 192.0.2.9",
		"::/0 via inet6 2001:db8::9":     "default via 2001:db8::9",
		"blackhole ::/0 table 7":         "blackhole ::/0 table 7",
		"default6 dev eth0":              "::/0 dev eth0",
		"10.0.0.0/8 dev eth0 scope link": "10.0.0.0/8 dev eth0",
	}
	for line, want := range tests {
		result := importList(t, "virtual_routes", []string{line})
		wantAll(t, result.Text, "\nroutes = ["+quote(want)+"]")
	}
}

func TestOmittedRuleKeepsThePrioritiesOfTheOthers(t *testing.T) {
	result := importList(t, "virtual_rules", []string{"from 192.0.2.1 ipproto 17 table 6", "from 192.0.2.1 table 7"})
	wantAll(t, result.Text, `rules = ["from 192.0.2.1 lookup 7 priority 16383"]`)
}

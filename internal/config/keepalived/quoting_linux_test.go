package keepalived

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// quotings has lines of keepalived.conf, each with the value that keepalived reads from it. The words of a command
// are separated by "|".
var quotings = map[string]string{
	`auth_pass "g\303"`:  `g\303`,
	`auth_pass g\303`:    `g\303`,
	`auth_pass 'ab'`:     `'ab'`,
	`auth_pass 'a b'`:    `'a`,
	`auth_pass it's`:     `it's`,
	`auth_pass a"b"c`:    `a`,
	`auth_pass "a"b`:     `a`,
	`auth_pass a"b`:      `a`,
	`auth_pass "ab\"`:    `ab\`,
	`auth_pass "a\"b"`:   `a\`,
	`auth_pass "a#b! c"`: `a#b! c`,
	`auth_pass "a\#b"`:   `a\#b`,
	`auth_pass ab\#cd`:   `ab`,
	`auth_pass ab\\#cd`:  `ab\\`,

	`file "/run/a\101'b'"`: `/run/a\101'b'`,

	`script "/usr/bin/echo a\101 b\\102 'c\103 d' e\"f g\"h"`: `/usr/bin/echo|aA|bB|cC d|ef gh`,
	`script "/usr/bin/echo a\\\\101 x\\.y p\ q"`:              `/usr/bin/echo|a\101|x.y|p|q`,
	`script "/usr/bin/echo \x141 \xg \501 a\cAb"`:             "/usr/bin/echo|A|xg|A|a\x01b",
	`script '/usr/bin/echo a "b c"'`:                          `/usr/bin/echo|a|b c`,
	`script /usr/bin/echo ignored`:                            `/usr/bin/echo`,

	`notify_master "/usr/bin/echo a\101 b\\102 'c d'"`: `/usr/bin/echo|aA|bB|c d`,
	`notify_master /usr/bin/ech\157`:                   `/usr/bin/echo`,
}

// quotingConfig returns a config that contains one of the quotings.
func quotingConfig(line string) string {
	var before, inside string
	switch keyword, _, _ := strings.Cut(line, " "); keyword {
	case "auth_pass":
		inside = joinLines("authentication {", "auth_type PASS", line, "}")
	case "file":
		before = joinLines("track_file f {", line, "}")
		inside = joinLines("track_file {", "f", "}")
	case "script":
		before = joinLines("vrrp_script s {", line, "}")
		inside = joinLines("track_script {", "s", "}")
	default:
		inside = line
	}
	return before + withLines(instance, inside)
}

func TestQuotesAndEscapesAreReadLikeKeepalivedDoes(t *testing.T) {
	for line, want := range quotings {
		text, _ := imported(t, quotingConfig(line), map[string]string{"/usr/bin/echo": ""})
		value := quote(want)
		if strings.HasPrefix(want, "/usr/bin/echo") {
			value = quoteList(strings.Split(want, "|"))
		}
		if !strings.Contains(text, " = "+value) {
			t.Errorf("%s: no %s in\n%s", line, value, text)
		}
	}
}

func TestKeepalivedAgreesWithTheQuotings(t *testing.T) {
	testenv.Long(t)
	program := testenv.Program(t, "keepalived", "keepalived")
	dumped := regexp.MustCompile(`(?m)  (?:Password|File|Command|Master state transition script) = (.*?)(?:, uid.*)?\n`)
	for line, want := range quotings {
		t.Run(line, func(t *testing.T) {
			host := testenv.NewNetns(t)
			testenv.NewNetns(t).Plug(t, host, testenv.Cable{
				Switch: "lan", Port: "port", Interface: "eth0", Address: "192.0.2.11/24",
			})
			conf := filepath.Join(t.TempDir(), "conf")
			testenv.Must(t, os.WriteFile(conf, []byte(quotingConfig(line)), 0o600))
			args := testenv.KeepalivedArguments(testenv.KeepalivedVRRP, conf)
			p := host.Start(t, append([]string{program, "--dump-conf"}, args...)...)
			testenv.Await(t, "the dump", func() bool { return dumped.MatchString(p.Output()) })
			if strings.HasPrefix(want, "/usr/bin/echo") {
				want = fmt.Sprintf("'%s'", strings.ReplaceAll(want, "|", "' '"))
			}
			if got := dumped.FindStringSubmatch(p.Output())[1]; got != want {
				t.Errorf("keepalived reads %q, want %q", got, want)
			}
		})
	}
}

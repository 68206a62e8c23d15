package load

import (
	"regexp"
	"strings"
	"testing"
)

// anySpelling has a word from a list in each <>, and a number in each ().
const anySpelling = `[[vrrp]]
name = "Web"
interface = "eth0"
router_id = (100)
priority = (150)
interval = "2s"
version = (2)
addresses = ["192.0.2.100/24"]
track = [{ check = { type = <http>, port = (80), path = "/Health" }, weight = (-20), fall = (2) }]

[[anycast]]
name = "Wide"
addresses = ["198.51.100.1"]

[[service]]
name = "Shop"
listen = ["198.51.100.1:80"]
forward = <dr>
protocol = <tcp>
load = <always>
receive = <redirect>
scheduler = <mh>
scheduler_flags = [<mh-port>]
check = { type = "http", path = "/Health" }
real = [{ address = "192.0.2.11", weight = (3), check = { type = <http>, port = (8080) } }]
`

func spelled(word func(string) string, quote string) string {
	text := regexp.MustCompile(`<.*?>`).ReplaceAllStringFunc(anySpelling, word)
	return strings.NewReplacer("<", `"`, ">", `"`, "(", quote, ")", quote).Replace(text)
}

func TestCapitalsAndQuotedNumbersGiveTheSameDigest(t *testing.T) {
	clean := loadText(t, spelled(strings.ToLower, ""), Options{Node: "lvs1"})
	typed := loadText(t, spelled(strings.ToUpper, `"`), Options{Node: "lvs1"})
	if clean.Digest() != typed.Digest() {
		t.Errorf("the files differ: %q", Changes(clean, typed))
	}
	if name := typed.Services[0].Name; name != "Shop" {
		t.Errorf("the name became %q", name)
	}
}

func TestQuotedNumbersAreCheckedLikeOthers(t *testing.T) {
	tests := []struct{ old, wrong, want string }{
		{`"100"`, `"256"`, "out of range"},
		{`"100"`, `"010"`, "expected a whole number"},
		{`"2s"`, `"100ms"`, "version"},
		{`"2s"`, `"2"`, "with a unit"},
	}
	for _, test := range tests {
		text := strings.Replace(spelled(strings.ToUpper, `"`), test.old, test.wrong, 1)
		_, err := tryLoadText(t, text, Options{Node: "lvs1"})
		if !strings.Contains(errorText(err), test.want) {
			t.Errorf("%s: %v, want %q", test.wrong, err, test.want)
		}
	}
}

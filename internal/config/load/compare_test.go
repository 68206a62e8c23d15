package load

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func comparing(setting string) string {
	return proxyBlock("web", 100, "192.0.2.100/24", "proxy = { ports = [80, 443, 8443]"+setting+" }")
}

func TestCompareChoosesThePages(t *testing.T) {
	digests := make(map[string]bool)
	for setting, want := range map[string]string{
		``:               "[http://127.0.0.1/ at 127.0.0.1:80 https://127.0.0.1/ at 127.0.0.1:443] false",
		`, compare = []`: "[] false",

		`, compare = ["https://me:pw@a.example:8443/ready"]`: "[https://a.example:8443/ready at 127.0.0.1:8443] true",
		`, compare = ["http://a.example?key=1"]`:             "[http://a.example/*** at 127.0.0.1:80] false",
	} {
		c := loadText(t, comparing(setting), testHost())
		pages := slicesx.Map(c.Pages(), func(p config.Page) string { return fmt.Sprint(p.Label, " at ", p.Address) })
		if got := fmt.Sprint(pages, c.VRRP[0].Proxy.IsWeb(8443)); got != want || digests[c.Digest()] {
			t.Errorf("with %s, got %s, want %s and a digest of its own", setting, got, want)
		}
		digests[c.Digest()] = true
	}
}

func TestCompareKeepsItsSecrets(t *testing.T) {
	for value, advice := range map[string]string{
		`"http://a/hush"`:                    "a list",
		`["a/hush"]`:                         "not an http or https URL",
		`["http://a:99999/hush"]`:            "not an http or https URL",
		`["http://a:81/hush"]`:               "port, 81,",
		`["http://a/hush", "http://a/hush"]`: "twice",
	} {
		_, err := tryLoadText(t, comparing(", compare = "+value), testHost())
		if text := errorText(err); !strings.Contains(text, advice) || strings.Contains(text, "hush") {
			t.Errorf("compare = %s gives %v, want %s", value, err, advice)
		}
	}
	next := loadText(t, comparing(`, compare = ["http://a/?hush"]`), testHost())
	changes := fmt.Sprint(Changes(loadText(t, comparing(""), testHost()), next))
	if !strings.Contains(changes, "compare") || strings.Contains(changes, "hush") {
		t.Errorf("the changes are %s", changes)
	}
}

package examples

import (
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

func TestInitLeavesARunningConfigAlone(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	h := newSite(t).host("web1").plug("eth0", "lan", "192.0.2.2/24")
	h.run("haldir init 192.0.2.100 web2")
	h.Start("haldir run")
	h.await("ip -o address show to 192.0.2.100 | grep -o inet", "inet")

	const again = "haldir init 192.0.2.101 web2"
	expectRefusal := func(situation string) {
		if out, err := h.Try(again); testsite.ExitStatus(err) != 2 || !strings.Contains(out, "haldir reload --pair") {
			t.Errorf("%s: got %v and %s, want a refusal that leads to a reload", situation, err, out)
		}
	}
	expectRefusal("with the config in place")
	h.run("mv " + testsite.ConfigPath + " /etc/haldir/old")
	expectRefusal("with the config moved away")
	h.run(again + " --print")
	h.run("test ! -e " + testsite.ConfigPath)
	h.run(again + " -c /etc/haldir/other.toml && test -s /etc/haldir/other.toml")
}

func TestTemplateFromTheErrorWorksOnBothNodes(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newSite(t)
	web1 := s.host("web1").plug("eth0", "lan", "192.0.2.2/24")
	web2 := s.host("web2").plug("ens192", "lan", "192.0.2.3/24")
	web1.run("haldir init 192.0.2.100 web2")
	config := web1.run("cat " + testsite.ConfigPath)
	web2.Write(testsite.ConfigPath, config, 0o644)
	web2.Write("/etc/haldir/pair.key", web1.run("cat /etc/haldir/pair.key"), 0o600)

	out, _ := web2.Try("haldir check --director")
	line := regexp.MustCompile(`interface = '.*'`).FindString(out)
	if line == "" {
		t.Fatalf("the check shows no line to paste: %s", out)
	}
	for _, h := range []host{web1, web2} {
		h.Write(testsite.ConfigPath, strings.Replace(config, `interface = "eth0"`, line, 1), 0o644)
		h.Start("haldir run")
		web1.awaitVIP()
	}
	web2.await("haldir status", "OK: web1")
}

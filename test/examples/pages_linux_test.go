package examples

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// The commands for OpenRC add their files, and keep what the folders contain.
func TestOpenRCCommandsOnlyAddFiles(t *testing.T) {
	s := newSite(t)
	commands := testenv.Commands(t, "docs/install.md", "rc-update")
	install, _, _ := strings.Cut(commands, "rc-update")
	script := []string{
		"mount -t tmpfs sbin /usr/sbin",
		"touch /usr/sbin/sshd",
		"mkdir -p /etc/init.d /run/unpacked/usr/sbin",
		"cd /run/unpacked",
		"cp '" + s.Program + "' usr/sbin/haldir",
		"cp '" + testenv.Path(t, "etc/examples") + "'/* .",
		install,
		"/usr/sbin/haldir version",
		"test -x /etc/init.d/haldir",
		"ls /usr/sbin/sshd /etc/haldir/haldir.toml",
	}
	s.host("web1").run(strings.Join(script, "\n"))
}

func TestCommandsEncryptAndExtendThePairKey(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "systemd", "systemd-creds")
	h := newSite(t).host("lvs1")
	disk, err := os.MkdirTemp("/var/tmp", "haldir-test-") // systemd refuses to keep its own key on a tmpfs
	testenv.Must(t, err)
	defer func() { _ = os.RemoveAll(disk) }()
	h.run("mkdir /var/lib/systemd; mount --bind " + disk + " /var/lib/systemd")
	h.run("echo 0123456789abcdef0123456789abcdef >/etc/machine-id")
	h.run(testenv.Commands(t, "docs/security.md", "haldir pair key"))
	want := h.run("haldir pair key >/run/new.key; cat /run/new.key /etc/haldir/pair.key")
	encrypt := testenv.Commands(t, "docs/reference/pair.md", "systemd-creds encrypt")
	extend := testenv.Commands(t, "docs/reference/pair.md", "systemd-creds decrypt")
	h.run("cd /run\n" + encrypt + extend)
	h.run("test ! -e /etc/haldir/pair.key")
	const decrypt = "systemd-creds decrypt --name=pair.key /etc/haldir/pair.key.cred 2>/dev/null"
	if got := h.run(decrypt); got != want {
		t.Errorf("the credential has\n%s\nwant\n%s", got, want)
	}
}

// TestREADMEMakesAPair follows the README with HAProxy, on a terminal.
func TestREADMEMakesAPair(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "haproxy", "haproxy")
	s := newSite(t)
	readme := testenv.Page(t, "README.md")
	tomlBlock := regexp.MustCompile("(?s)```toml\n(.*?)```")
	config := tomlBlock.FindStringSubmatch(readme)[1]
	const status = "haldir status"
	web1 := s.server("web1").plug("eth0", "lan", "192.0.2.2/24")
	web2 := s.server("web2").plug("eth0", "lan", "192.0.2.3/24")
	for _, h := range []host{web1, web2} {
		const proxy = "frontend web\n mode http\n bind *:80\n http-request return status 200\n"
		h.Write("/etc/haproxy/haproxy.cfg", proxy, 0o644)
		h.run("systemctl start haproxy")
	}
	web1.await("ss -Hltn sport = :80", "LISTEN") // so that haldir init finds the proxy
	out := web1.onTerminal(testenv.Commands(t, "README.md", "haldir init"), "y\n")
	if written := web1.run("cat " + testsite.ConfigPath); strings.TrimSpace(written) != strings.TrimSpace(config) {
		t.Fatalf("haldir init wrote\n%s\nbut the README shows\n%s", written, config)
	}
	token := regexp.MustCompile(`haldir join 192.0.2.2 (\S+)`).FindStringSubmatch(out)
	if token == nil {
		t.Fatalf("haldir init has printed no command for web2:\n%s", out)
	}
	out = web2.onTerminal(strings.Replace(testenv.Commands(t, "README.md", "haldir join"), "TOKEN", token[1], 1), "y\n")
	if !strings.HasSuffix(out, "OK: web1 serves, web2 can take over.") {
		t.Fatalf("haldir join doesn't end as the README says:\n%s", out)
	}

	// The commands of a remedy open the firewall that has caused it.
	web2.run("nft 'add table inet filter; add chain inet filter input " +
		"{ type filter hook input priority 0; policy drop; iifname lo accept; " +
		"udp dport 9513 accept; tcp dport 80 accept; }'")
	const printRemedy = `haldir status | sed -n '1s/.*Remedy: //p'`
	web2.await(printRemedy, "nft insert")
	remedy := web2.run(printRemedy)
	web2.run(remedy)
	web2.await(status, "OK: web1 serves, web2 can take over.")
	web2.run("nft delete table inet filter")

	s.play(testenv.Commands(t, "README.md", "systemctl stop haproxy"))
}

func TestREADMEImportsKeepalived(t *testing.T) {
	h := newSite(t).host("web1").plug("eth0", "lan", "192.0.2.1/24")
	const instance = `vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 priority %d
 virtual_ipaddress {
  192.0.2.100/24
 }
}
`
	h.Write("/run/web1/keepalived.conf", fmt.Sprintf(instance, 150), 0o644)
	h.Write("/run/web2/keepalived.conf", fmt.Sprintf(instance, 100), 0o644)
	config := h.run("cd /run\n" + testenv.Commands(t, "README.md", "haldir import") + "grep -v '^#' haldir.toml")
	if !strings.Contains(config, "web1 = 150, web2 = 100") {
		t.Errorf("the config lacks the priorities:\n%s", config)
	}
	if regexp.MustCompile(`(?m)^linger\b`).MatchString(config) {
		t.Errorf("the README says that an imported config doesn't set linger:\n%s", config)
	}
}

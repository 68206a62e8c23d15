package examples

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// onTerminal runs a command that has to succeed on a terminal, types some keys, and returns what the terminal showed.
func (h host) onTerminal(command, keys string) string {
	s := h.site
	s.Helper()
	screen, tty := testenv.Terminal(s.T)
	ctx, cancel := context.WithTimeout(s.Context(), 2*s.Patience)
	defer cancel()
	argv := append(h.Enter(), "bash", "-c", "stty cols 200; "+command)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin", "TERM=dumb", testenv.RaceEnvironment()}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	testenv.Must(s, cmd.Start())
	testenv.Must(s, tty.Close())
	_, err := screen.WriteString(keys)
	testenv.Must(s, err)
	shown, _ := io.ReadAll(screen) // it ends with an error once no process has the terminal open
	if err := cmd.Wait(); err != nil {
		s.Fatalf("%s# %s: %v\n%s", h.name, command, err, shown)
	}
	s.Logf("%s# %s\n%s", h.name, command, shown)
	return strings.TrimSpace(string(shown))
}

// newToken returns a token from haldir token.
func (h host) newToken(machine string) string {
	h.site.Helper()
	return invitation.FindStringSubmatch(h.run("haldir token " + machine))[3]
}

// expectUnchanged requires that a command refuses with a text, and leaves the host's files alone.
func (h host) expectUnchanged(command, text string) {
	h.site.Helper()
	const list = "find /etc/haldir -type f -printf '%m ' -exec sha256sum {} ';' | sort"
	before := h.run(list)
	out, err := h.Try(command)
	h.site.Logf("%s# %s\n%s", h.name, command, out)
	if after := h.run(list); testsite.ExitStatus(err) != 2 || !strings.Contains(out, text) || after != before {
		h.site.Errorf("got %v and the files\n%s\nwant %q and\n%s", err, after, text, before)
	}
}

func TestJoinChangesNothingUnlessEverythingFits(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	web1 := s.server("web1").plug("eth0", "lan", "192.0.2.2/24")
	web2 := s.server("web2").plug("eth0", "lan", "192.0.2.3/24")
	web3 := s.server("web3").plug("ens18", "lan", "192.0.2.4/24")
	example := testenv.Page(t, "etc/haldir.toml")
	web2.Write(testsite.ConfigPath, example, 0o644)
	web1.Write("/etc/haldir/pair.key", secret.NewKey(), 0o600)
	started := web1.runLogged("haldir init 192.0.2.100 web2 --yes")
	if !strings.Contains(started, "can control the other") {
		t.Error("haldir init doesn't warn about the key that it has found")
	}
	token := invitation.FindStringSubmatch(started)[3]
	join := "haldir join 192.0.2.2 " + token

	web2.expectUnchanged(join[:len(join)-1], "isn't a token")
	web2.expectUnchanged("haldir join 192.0.2.2 "+secret.NewToken(false).Reveal(), "doesn't know this token")
	web2.expectUnchanged("haldir join 192.0.2.4 "+token, "can't reach TCP port 9513")
	dropping := web3.Listen(":9513")
	go func() {
		for conn, err := dropping.Accept(); err == nil; conn, err = dropping.Accept() {
			_ = conn.Close()
		}
	}()
	web2.expectUnchanged("haldir join 192.0.2.4 "+token, "broke off")
	web3.expectUnchanged(join, "the config's nodes are web1 and web2")
	web3.expectUnchanged(join+" --node web2", `"eth0"`)
	web2.expectUnchanged(join, "192.0.2.4 has already used this token")

	token = web1.newToken("web2")
	join = "haldir join 192.0.2.2 " + token
	for _, file := range []string{"pair.key", "conf.d/web.toml", "haldir.toml"} {
		web2.Write("/etc/haldir/"+file, "another pair's", 0o600)
		web2.expectUnchanged(join, file+" exists")
		web2.run("rm /etc/haldir/" + file)
	}
	web2.expectTokenOnlyJoins(token)

	web2.Write(testsite.ConfigPath, example, 0o644)
	out := web2.onTerminal("haldir join 192.0.2.2", token+"\nn\n")
	const files = "cd /etc/haldir; stat -c '%n %a' haldir.toml pair.key; cat haldir.toml pair.key"
	if got, want := web2.run(files), web1.run(files); got != want || !strings.Contains(out, "Nothing has been started") {
		t.Errorf("web2 has\n%s\nwant\n%s", got, want)
	}
	web2.expectUnchanged(join, "192.0.2.3 has already used this token")
	web2.followSteps(s.initSteps(strings.ReplaceAll(out, "\r", "")))
	web2.expectUnchanged(join, "already running")
	web1.await("haldir events | grep join | grep -om1 192.0.2.3", "192.0.2.3")
}

// expectTokenOnlyJoins requires that web1 accepts a token, but not for the requests that need the pair key.
func (h host) expectTokenOnlyJoins(text string) {
	s := h.site
	token, err := secret.ParseToken(text)
	testenv.Must(s, err)
	secured, err := token.TLS()
	testenv.Must(s, err)
	node := api.NewPartner("web1", "", func(context.Context) (conn net.Conn, err error) {
		h.Netns.Do(s, func() { conn, err = net.Dial("tcp", "192.0.2.2:9513") })
		return tls.Client(conn, secured), err
	})
	if _, err := node.Keep(s.Context()); !errors.Is(err, api.ErrTooOld) {
		s.Errorf("with a token, confirming a change gets %v, want an unknown request", err)
	}
	secured.ServerName = ""
	if _, err := node.Keep(s.Context()); !errors.Is(err, secret.ErrOtherKey) {
		s.Errorf("with a token in place of the pair key, confirming a change gets %v", err)
	}
}

// A real server gets the config on the node's disk, so the node doesn't have to load the service, which needs IPVS.
func TestRealServersJoin(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "firewall", "ufw")
	s := newSite(t)
	lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	rs1 := s.server("rs1").plug("eth0", "lan", "192.0.2.11/24")
	rs3 := s.server("rs3").plug("eth0", "lan", "192.0.2.13/24")
	go testenv.ServeEcho(rs1.Listen(":80"))
	rs1.run("ufw logging off; ufw --force enable")
	lvs1.run("haldir init 192.0.2.100 lvs2 --yes")
	const service = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "dr"
check = { type = "http", path = "/health?password=hunter2" }
real = [{ address = "192.0.2.11" }]
`
	lvs1.run("printf %s " + quoted(service) + " >>" + testsite.ConfigPath)
	setUp := testenv.Commands(t, "docs/realserver.md", "haldir token")

	s.play(setUp + "OK: rs1 is set up for web, …")
	rs1.run("ip -o address show lo | grep 192.0.2.100; test ! -e /etc/haldir/pair.key; ! grep -r hunter2 /etc/haldir")
	if out, _ := rs1.Try("haldir doctor --json"); strings.Contains(out, "vrrp-") || !strings.Contains(out, `"findings"`) {
		t.Errorf("the real server's config doesn't fit the adverts:\n%s", out)
	}
	lvs1.run("timeout 5 bash -c ': </dev/tcp/192.0.2.11/80'")
	rs3.expectUnchanged("haldir join 192.0.2.2 "+lvs1.newToken("192.0.2.11"), "this token is for 192.0.2.11")
	rs3.runLogged("echo " + lvs1.newToken("192.0.2.13") + " | haldir join 192.0.2.2 --yes") // before it's in the pool
	rs3.run("ip -o address show lo | grep 192.0.2.100")

	lvs1.addFromTable("A VIP")
	lvs1.addEntry("listen", `"192.0.2.101:80"`)
	s.play(setUp)
	rs1.run("ip -o address show lo | grep 192.0.2.101")

	rs1.run("sed -i 's/192.0.2.10/192.0.2.20/g' " + testsite.ConfigPath) // another pair's
	rs1.expectUnchanged("haldir join 192.0.2.2 "+lvs1.newToken("192.0.2.11"), "haldir.toml exists")
}

package examples

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// initStep is a step that haldir init prints.
type initStep struct {
	what     string
	commands []string
}

// runLogged runs a command whose output helps to understand a failure, and returns that output.
func (h host) runLogged(command string) string {
	h.site.Helper()
	out := h.run(command)
	h.site.Logf("%s# %s\n%s", h.name, command, out)
	return out
}

// initSteps returns the numbered steps in the output of haldir init or haldir join.
func (s *site) initSteps(out string) (steps []initStep) {
	numbered := regexp.MustCompile(`(?m)^\d+\. (.*)\n((?:  +.*\n)+)`)
	for _, m := range numbered.FindAllStringSubmatch(out+"\n", -1) {
		step := initStep{what: m[1]}
		for command := range strings.Lines(m[2]) {
			step.commands = append(step.commands, strings.TrimSpace(command))
		}
		if !s.ownFirewall || !strings.HasPrefix(step.what, "Open the firewall") {
			steps = append(steps, step)
		}
	}
	if len(steps) == 0 || strings.Contains(out, "fix this") {
		s.Fatalf("want steps and no problem, got:\n%s", out)
	}
	return steps
}

// stepsDueBefore returns the steps of haldir init that the production guide's reader follows before a block. The guide
// asks for them at the top of "Start the pair", and has its own firewall rules.
func (s *site) stepsDueBefore(b testenv.Block) []initStep {
	if s.printed == "" || !strings.HasSuffix(b.Section, ". Start the pair") {
		return nil
	}
	s.ownFirewall = true
	steps := s.initSteps(s.printed)
	s.printed = ""
	return steps
}

// followSteps runs printed steps. If one prints commands for other machines, it follows those and their steps too.
func (h host) followSteps(steps []initStep) {
	s := h.site
	for _, step := range steps {
		for _, command := range step.commands {
			switch {
			case strings.HasPrefix(command, "haldir token "):
				s.forEachInvited(h.runLogged(command), func(other host, join string) {
					other.followSteps(s.initSteps(other.runLogged(join)))
				})
			case command == "systemctl enable --now haldir":
				h.run(command)
				s.hosts["web1"].awaitVIP()
			case command == "haldir check --director" && s.beforeCheck != nil:
				s.beforeCheck(h)
				h.run(command)
			default:
				h.paste(command)
			}
		}
	}
}

var invitation = regexp.MustCompile(`(?m)^On (.*), install haldir .*\n +(haldir join \S+ (\S+))`)

// forEachInvited calls a function for each machine for which an output has a haldir join command.
func (s *site) forEachInvited(out string, join func(h host, command string)) {
	all := invitation.FindAllStringSubmatch(out, -1)
	if len(all) == 0 {
		s.Fatalf("nobody is invited:\n%s", out)
	}
	for _, m := range all {
		machines := m[1]
		if strings.Contains(machines, "real server") {
			machines = strings.Join(s.realServers, ",")
		}
		for _, h := range s.hostsNamed(machines) {
			join(h, m[2])
		}
	}
}

// followInit runs a haldir init command on web1 and the commands that it prints on the other machines, all with --yes.
func (s *site) followInit(command string) {
	s.forEachInvited(s.hosts["web1"].runLogged(strings.TrimSpace(command)+" --yes"), func(h host, join string) {
		h.runLogged(join + " --yes")
	})
	s.expectNoAdvice()
}

func (s *site) expectNoAdvice() {
	for _, h := range s.hostsNamed("web1,web2") {
		h.paste("haldir status")
		h.repeatUntil("haldir check --director", "no warning or advice", func(out string, err error) bool {
			return err == nil && !strings.Contains(out, "warning") && !strings.Contains(out, "Consider setting")
		})
	}
}

// paste runs a printed command, and waits for the status.
func (h host) paste(command string) {
	if command == "haldir status" {
		h.await(command, "OK: web1")
		return
	}
	h.run(command)
}

// open returns a connection to the VIP that has worked once.
func (c echoClient) open() net.Conn {
	var conn net.Conn
	c.site.Await("a connection to the VIP", func() (string, bool) {
		var err error
		if conn, err = c.connect(); err == nil {
			c.site.Cleanup(func() { _ = conn.Close() })
			err = testenv.Echo(conn, 1, echoTimeout)
		}
		if err != nil {
			return err.Error(), false
		}
		return "", true
	})
	return conn
}

// handOverAndCrash requires that a connection survives a handover, and that web1 serves again when web2 loses power.
// It returns a connection that was opened through web2.
func (s *site) handOverAndCrash(client echoClient, beforeCrash func(net.Conn)) net.Conn {
	first := client.open()
	s.hosts["web1"].run("haldir failover")
	if err := testenv.Echo(first, 1, echoTimeout); err != nil {
		s.Fatalf("after the handover: %v", err)
	}
	second := client.open()
	s.hosts["web1"].await("haldir status", "OK: web2")
	beforeCrash(second)
	s.hosts["web2"].LosePower()
	client.open()
	return second
}

const echoProxy = "listen web\n mode tcp\n bind *:80\n timeout client 1m\n timeout server 1m\n server a 127.0.0.1:7\n"

func TestInitMakesAProxyPair(t *testing.T) {
	firewalls := map[string]func(h host){
		"ufw": func(h host) { h.run("ufw logging off; ufw --force enable") },
		"ufw before 0.36.2": func(h host) {
			h.Write("/usr/local/sbin/ufw", "#!/bin/bash\n[[ $* != *vrrp* ]] && exec /usr/sbin/ufw \"$@\"\n", 0o755)
			h.run("ufw logging off; ufw --force enable")
		},
		"firewalld": func(h host) {
			h.run("mkdir -p /run/dbus; dbus-daemon --system --fork")
			h.Start("firewalld --nofork --nopid --log-target console")
			h.await("firewall-cmd --state", "running")
		},
	}
	for program, enable := range firewalls {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testenv.Long(t)
			testenv.Program(t, "haproxy", "haproxy")
			testenv.Program(t, "firewall", strings.Fields(program)[0])
			s := newSite(t)
			for name, address := range map[string]string{"web1": "192.0.2.2/24", "web2": "192.0.2.3/24"} {
				h := s.server(name).plug("ens18", "lan", address)
				go testenv.ServeEcho(h.Listen("127.0.0.1:7"))
				h.Write("/etc/haproxy/haproxy.cfg", echoProxy, 0o644)
				h.run("systemctl start haproxy")
				h.await("ss -Hltn sport 80", "LISTEN")
				enable(h)
			}
			web1 := s.hosts["web1"]
			s.followInit("haldir init 192.0.2.100 web2")
			s.handOverAndCrash(echoClient{s.host("client").plug("eth0", "lan", "192.0.2.7/24")}, func(net.Conn) {})

			web1.run("systemctl stop haproxy")
			web1.await("haldir status | grep -o 'haproxy is down'", "haproxy is down")
		})
	}
}

func TestInitMakesADRPair(t *testing.T) {
	s, client := newInitSite(t)
	go testenv.ServeEcho(s.realServer("lan", "192.0.2.11").Listen(":80"))
	s.followInit("haldir init 192.0.2.100 web2 --port 80 --real 192.0.2.11")
	s.expectLVSConnectionsSurvive(client)
}

func TestREADMEMakesAnLVSPair(t *testing.T) {
	s, client := newInitSite(t)
	for _, address := range []string{"192.0.2.11", "192.0.2.12"} {
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, address)
		})}
		go server.Serve(s.realServer("lan", address).Listen(":80"))
		t.Cleanup(func() { server.Close() })
	}
	s.followInit(testenv.Commands(t, "README.md", "--real"))
	for _, address := range []string{"192.0.2.11", "192.0.2.12"} {
		client.await("curl -fsS -m 5 --noproxy '*' http://192.0.2.100/", address)
	}
}

func TestInitMakesANATPair(t *testing.T) {
	s, client := newInitSite(t)
	s.hosts["web1"].plug("eth1", "inner", "10.1.0.2/24")
	s.hosts["web2"].plug("eth1", "inner", "10.1.0.3/24")
	go testenv.ServeEcho(s.realServer("inner", "10.1.0.11").Listen(":8080"))
	for _, name := range []string{"web1", "web2"} {
		s.hosts[name].run(`nft 'add table inet filter
			add chain inet filter input { type filter hook input priority 0; policy drop; }
			add rule inet filter input iifname lo accept
			add rule inet filter input ct state established accept
			add chain inet filter forward { type filter hook forward priority 0; policy drop; }'`)
	}
	web1 := s.hosts["web1"]
	out, err := web1.Try("haldir init 192.0.2.100 web2 --port 80 --real 10.1.0.11:8080 --forward nat " +
		"--gateway 10.1.0.1 --yes")
	if testsite.ExitStatus(err) != 1 {
		t.Fatalf("haldir init can't open this firewall, so it mustn't start, but got %v and\n%s", err, out)
	}
	web1.followSteps(s.initSteps(out))
	s.expectNoAdvice()
	s.expectLVSConnectionsSurvive(client)
}

func newInitSite(t *testing.T) (*site, echoClient) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newSite(t)
	s.server("web1").plug("eth0", "lan", "192.0.2.2/24")
	s.server("web2").plug("eth0", "lan", "192.0.2.3/24")
	return s, echoClient{s.host("client").plug("eth0", "lan", "192.0.2.7/24")}
}

// realServer adds a machine that joins with the token for real servers.
func (s *site) realServer(lan, address string) host {
	name := fmt.Sprint("rs", len(s.realServers)+1)
	s.realServers = append(s.realServers, name)
	return s.server(name).plug("eth0", lan, address+"/24")
}

func (s *site) expectLVSConnectionsSurvive(client echoClient) {
	awaitSync := func(conn net.Conn) {
		s.Await("web1 to learn the connection", func() (string, bool) {
			testenv.Must(s, testenv.Echo(conn, 1, echoTimeout))
			table := s.hosts["web1"].run("ipvsadm -Lnc")
			return table, regexp.MustCompile(`ESTABLISHED +` + conn.LocalAddr().String()).MatchString(table)
		})
	}
	if err := testenv.Echo(s.handOverAndCrash(client, awaitSync), 1, echoTimeout); err != nil {
		s.Errorf("after the crash: %v", err)
	}
}

func TestInitLooksAtTheNetwork(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newSite(t)
	web1 := s.host("web1")
	web1.Plug("eth0", "lan", "192.0.2.2/24", "2001:db8::2/64")
	other := s.host("lvs1")
	other.Plug("eth0", "lan", "192.0.2.9/24", "2001:db8::9/64")
	other.Write(testsite.ConfigPath, strings.Replace(remediesFile, "router_id = 100", "router_id = 101", 1), 0o644)
	other.Start("haldir run")
	other.await("ip -o address show to 192.0.2.100 | grep -o inet", "inet")

	for vip, want := range map[string]string{
		"192.0.2.100": "haldir import keepalived",
		"192.0.2.9":   "in use by the host with MAC address 02:00:c0:00:02:09",
		"2001:db8::9": "in use by the host",
	} {
		out, err := web1.Try("haldir init " + vip + " web2")
		if testsite.ExitStatus(err) != 2 || !strings.Contains(out, want) {
			t.Errorf("%s: got %v and %s, want %q", vip, err, out, want)
		}
	}
	for _, h := range []host{web1, other} { // the master's own host has to hear it too
		if out := h.run("haldir init --print 192.0.2.101 web2 2>/dev/null"); !strings.Contains(out, "router_id = 102") {
			t.Errorf("with router ID 101 in use, %s got\n%s", h.name, out)
		}
	}
	if files := web1.run("ls /etc/haldir"); files != "" {
		t.Errorf("haldir init has left %s", files)
	}
}

func TestForgottenPairKeyLeavesOneMaster(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newSite(t)
	web1, web2 := s.host("web1"), s.host("web2")
	web1.Plug("eth0", "lan", "2001:db8::2/64")
	web2.Plug("eth0", "lan", "2001:db8::3/64")
	web1.run("haldir init 2001:db8::100 web2 --print >" + testsite.ConfigPath + "; haldir pair key >/etc/haldir/pair.key")
	web2.Write(testsite.ConfigPath, web1.run("cat "+testsite.ConfigPath), 0o644)
	web1.Start("haldir run")
	web1.awaitVIP()
	web2.Start("haldir run")
	web1.await("haldir status | grep -o 'copy the pair key'", "copy the pair key")
	web2.await("haldir status", "OK: web1")
}

func TestCheckAndRunPointToInit(t *testing.T) {
	t.Parallel()
	h := newSite(t).host("web1").plug("eth0", "lan", "192.0.2.2/24")
	expectHint := func(situation string) {
		for _, command := range []string{"haldir check", "haldir check --director", "haldir run"} {
			if out, _ := h.Try(command); !strings.Contains(out, "run haldir init") {
				t.Errorf("%s with %s: %s", command, situation, out)
			}
		}
	}
	expectHint("no config")
	h.Write(testsite.ConfigPath, testenv.Page(t, "etc/haldir.toml"), 0o644)
	expectHint("the example")
}

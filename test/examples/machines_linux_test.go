//go:build machines

package examples

import (
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

var (
	bareFlag     = flag.Bool("bare", false, "only boot the machines, to try the page by hand")
	keepFlag     = flag.Bool("keep", false, "leave the machines of a failed test running")
	swapFlag     = flag.Bool("swap", false, "give DR the hosts with netplan, and NAT those with NetworkManager")
	intervalFlag = flag.Duration("interval", 2*time.Second, "the advert interval, from which the timers of checks follow")
)

// TestMachines takes a pair through the production page, the routine commands of its hosts, an upgrade, a power cut and
// deployments, and builds the README's cluster. The nodes and the real servers are whole machines.
// test/scripts/test-machines runs it.
func TestMachines(t *testing.T) {
	systems := []system{withNetworkManager, withNetplan}
	if *swapFlag {
		slices.Reverse(systems)
	}
	for i, variant := range []string{"DR", "NAT"} {
		t.Run(variant, func(t *testing.T) {
			p := newProduction(t, variant, systems[i])
			if *bareFlag {
				p.leaveToUser()
				return
			}
			p.follow("docs/production.md")
			p.upgrade()
			p.cutPower()
			p.deploy()
		})
	}
	if !*bareFlag {
		t.Run("README", func(t *testing.T) { newProduction(t, "DR", withNetplan).followReadme() })
	}
}

// production has the machines that the page asks for.
type production struct {
	*site
	system     system
	monitor    host             // also the client and the default gateway
	client     *testsite.Daemon // of the page
	guests     []*guest
	web1, web2 host
}

const (
	sshConfig = `StrictHostKeyChecking accept-new
LogLevel error
KexAlgorithms curve25519-sha256
`
	sharedConnections = `ControlMaster auto
ControlPath /run/ssh-%r@%h
ControlPersist yes
ConnectTimeout 20
ServerAliveInterval 15
`
	// addAdmin adds the guides' account. Without PAM, sshd refuses an account whose password is locked with "!".
	addAdmin = `useradd --create-home --shell /bin/bash --password '*' admin
install -d -o admin -m 700 /home/admin/.ssh
install -o admin -m 600 /root/.ssh/authorized_keys /home/admin/.ssh/
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
chmod 440 /etc/sudoers.d/admin
`
	// resizedTables has the sizes that the page sets for the next boot.
	resizedTables = `web1,web2# sysctl net.netfilter.nf_conntrack_max net.netfilter.nf_conntrack_buckets
net.netfilter.nf_conntrack_max = 2097152
net.netfilter.nf_conntrack_buckets = 524288
web1,web2# cat /sys/module/ip_vs/parameters/conn_tab_bits
20
`
	webServer = `include /etc/nginx/modules-enabled/*.conf;
pid /run/nginx.pid;
events {}
http {
	access_log off;
	keepalive_timeout 1h;
	keepalive_requests 100000;
	server {
		listen 80;
		listen 443;
		location / { return 200 "$hostname\n"; }
		location /download { root /srv; limit_rate 1k; output_buffers 1 1k; }
	}
}
stream {
	server { listen 443 udp; return $hostname; }
}
`
)

// newProduction boots the machines. Each has the package in the home of root, the account admin, and a firewall that
// accepts SSH. The real servers run nginx, whose ports are open too.
func newProduction(t *testing.T, variant string, system system) *production {
	p := &production{site: newSite(t), system: system}
	p.variant = variant
	p.realServers = []string{"rs1", "rs2"}
	p.Patience = 6 * time.Minute
	p.addMachines()
	p.monitor.serveChat()
	for _, g := range p.guests {
		g.powerOn()
	}
	t.Cleanup(func() {
		if t.Failed() {
			p.examineFailure()
		}
	})
	for _, g := range p.guests {
		g.awaitBoot()
	}
	p.copyPackage("new", "web1,web2,rs1,rs2")
	p.web1, p.web2 = p.hosts["web1"], p.hosts["web2"]
	p.onEach("web1,web2,rs1,rs2", addAdmin)
	p.onEach("rs1,rs2", system.openWebPorts)
	p.onEach("web1,web2,rs1,rs2", system.enableFirewall+"; test ! -e /sys/module/ip_vs")
	p.onEach("rs1,rs2", "echo "+quoted(webServer)+" >/etc/nginx/nginx.conf\n"+
		"truncate --size 1G /srv/download; systemctl enable --now nginx")
	t.Log("the machines are ready")
	return p
}

// onEach runs a script on several machines at once.
func (p *production) onEach(machines, script string) {
	p.Helper()
	var running errgroup.Group
	for _, h := range p.hostsNamed(machines) {
		running.Go(func() error {
			if out, err := h.shell.Try(script); err != nil {
				return fmt.Errorf("%s# %s: %w\n%s", h.name, script, err, out)
			}
			return nil
		})
	}
	testenv.Must(p, running.Wait())
}

func (p *production) nodes() []host { return []host{p.web2, p.web1} }

func (p *production) addMachines() {
	outer := func(n byte) cable {
		return cable{lan: "lan", address: netip.AddrFrom4([4]byte{192, 0, 2, n}), gateway: "192.0.2.50"}
	}
	inner := func(n byte) cable { return cable{lan: "inner", address: netip.AddrFrom4([4]byte{10, 1, 0, n})} }
	cables := map[string][]cable{"web1": {outer(2)}, "web2": {outer(3)}, "rs1": {outer(11)}, "rs2": {outer(12)}}
	p.monitor = p.server("monitor").plug("eth0", "lan", "192.0.2.50/24")
	if p.variant == "NAT" {
		behind := func(c cable) []cable {
			c.gateway = "10.1.0.1"
			return []cable{c}
		}
		cables = map[string][]cable{
			"web1": {outer(2), inner(2)}, "web2": {outer(3), inner(3)}, "rs1": behind(inner(11)), "rs2": behind(inner(12)),
		}
		p.monitor.plug("eth1", "inner", "10.1.0.50/24") // only for SSH
	}

	p.monitor.run("mount -t tmpfs -o mode=700 root /root; mkdir /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
	p.monitor.Write("/root/.ssh/config", sshConfig+sharedConnections, 0o600)
	// hosts returns /etc/hosts for a machine in a network. It has the address of each machine in that network, if any.
	hosts := func(lan string) string {
		text := "127.0.0.1 localhost\n"
		for name, all := range cables {
			i := slices.IndexFunc(all, func(c cable) bool { return c.lan == lan })
			text += fmt.Sprintln(all[max(i, 0)].address, name)
		}
		return text
	}
	p.monitor.Write("/etc/hosts", hosts("lan"), 0o644)
	for _, name := range []string{"web1", "web2", "rs1", "rs2"} {
		files := map[string]string{
			"/etc/hosts":                 hosts(cables[name][0].lan),
			"/root/.ssh/config":          sshConfig,
			"/root/.ssh/id_ed25519":      p.monitor.run("cat /root/.ssh/id_ed25519") + "\n",
			"/root/.ssh/authorized_keys": p.monitor.run("cat /root/.ssh/id_ed25519.pub") + "\n",
		}
		maps.Copy(files, p.system.files(cables[name]))
		p.guests = append(p.guests, p.addGuest(name, p.monitor, files, cables[name]...))
	}
}

// copyPackage copies the "old" or the "new" package to the home of root on some machines, and returns its name there.
func (p *production) copyPackage(version, machines string) string {
	found, _ := filepath.Glob(filepath.Join(os.Getenv("HALDIR_TEST_PACKAGES"), version, "*.deb"))
	if len(found) != 1 {
		p.Fatalf("the %s packages are %q, want one (remedy: make test-machines)", version, found)
	}
	deb, err := os.ReadFile(found[0])
	testenv.Must(p, err)
	name := "./" + filepath.Base(found[0])
	p.monitor.Write("/run/"+name, string(deb), 0o644)
	for _, h := range p.hostsNamed(machines) {
		p.monitor.run("scp /run/" + name + " " + h.name + ":")
	}
	return name
}

// follow does everything the page says, including the steps that haldir init prints, and adds routine
// administration. Long-lived connections must survive the reboots.
func (p *production) follow(page string) {
	p.onEach("web1,web2,rs1,rs2", testenv.Commands(p, "docs/production.md", "apt install"))
	p.onEach("web1,web2", testenv.Commands(p, "docs/production.md", "cp -rs"))
	rules := []string{
		testenv.Commands(p, "docs/production.md", "--add-protocol=vrrp"),
		testenv.Commands(p, "docs/production.md", "--add-port=8848/udp"),
		testenv.Commands(p, "docs/production.md", "--new-policy"),
		testenv.Commands(p, "docs/production.md", "proto vrrp"),
		testenv.Commands(p, "docs/production.md", "192.0.2.2 to any port 8848"),
		testenv.Commands(p, "docs/production.md", "ufw route"),
	}
	client := testenv.Commands(p, "docs/production.md", "while sleep")
	for _, b := range testenv.Blocks(p, page) {
		if steps := p.stepsDueBefore(b); len(steps) > 0 {
			p.startPair(steps)
		}
		switch {
		case !b.IsFor(p.variant), b.IsForIPv6():
		case slices.Contains(rules, b.Text) && strings.HasPrefix(b.Text, p.system.firewall):
			p.onEach("web1,web2", b.Text)
		case b.Text == client:
			p.client = p.monitor.Start("bash -c " + quoted(client))
		case strings.Contains(b.Text, "web1,web2# haldir doctor"):
			p.followBlock(b)
			p.planned("the remedies", p.followAdvice)
		case strings.Contains(b.Text, "haldir drain"):
			p.play(p.withOwnServers(b.Text))
		case strings.Contains(b.Text, "web1# reboot"):
			p.administer() // the reboots enlarge the table of IPVS, which an emulated machine is slow to read
			p.planned("the reboots", func() {
				p.followBlock(b)
				p.awaitHealth()
			})
			p.expectNoWarning()
			p.play(resizedTables)
		default:
			p.followBlock(b)
		}
	}
}

// startPair adapts web1's config to the emulation, and follows the steps that haldir init has printed.
func (p *production) startPair(steps []initStep) {
	written := p.web1.run("cat "+testsite.ConfigPath) + "\n"
	p.web1.run("printf %s " + quoted(withSingleAddress(slowed(written))) + " >" + testsite.ConfigPath)
	p.beforeCheck = p.expectOnlyAdviceToStart
	p.web1.followSteps(steps)
}

// slowed gives a file timers that an emulated machine can keep.
func slowed(file string) string {
	return strings.NewReplacer(
		`interval  = "100ms"`, fmt.Sprintf("interval  = %q", *intervalFlag),
		`path = "/health" }`, fmt.Sprintf(`path = "/health", every = %[1]q, timeout = %[1]q }`, checkInterval()),
	).Replace(file)
}

// withSingleAddress gives the file for DR a /32, as the import does. The file for NAT keeps its networks.
func withSingleAddress(file string) string {
	return strings.Replace(file, `["192.0.2.100/24"]`, `["192.0.2.100/32"]`, 1)
}

func checkInterval() time.Duration { return 2 * *intervalFlag }

// planned does work that must cost no client anything, and has not until now.
func (p *production) planned(name string, work func()) {
	p.monitor.withLastingClients(name, work)
	if failures := strings.Join(p.client.Log(), "\n"); failures != "" {
		p.Errorf("by the end of %s, the client of the page has printed:\n%s", name, failures)
	}
	if p.Failed() {
		p.FailNow()
	}
}

// unplanned does work during which new connections may fail. It returns after they work again.
func (p *production) unplanned(work func()) {
	p.client.Kill()
	p.awaitCloses()
	work()
	p.monitor.expect("curl -fsS -m 5 http://192.0.2.100/health", nil)
	p.client = p.monitor.Start("bash -c " + quoted(testenv.Commands(p, "docs/production.md", "while sleep")))
}

func (p *production) awaitHealth() {
	for _, h := range p.nodes() {
		h.expect("haldir status", []string{"OK: web1 …, web2 can take over."})
	}
}

// upgrade starts the pair again with the last release, and then installs this version on each node in turn.
func (p *production) upgrade() {
	p.unplanned(func() {
		old := p.copyPackage("old", "web1,web2")
		p.onEach("web1,web2", "systemctl stop haldir; rm -r /var/lib/haldir; dpkg -i "+old)
		for _, h := range p.hostsNamed("web1,web2") {
			h.run("systemctl start haldir")
		}
	})
	p.awaitHealth()
	p.planned("the upgrade", func() {
		for _, h := range p.nodes() {
			const release = `haldir status --json | grep -m 1 '"release"'`
			old := h.run(release)
			out := h.installUpgrade()
			if running := h.run(release); running == old {
				p.Fatalf("%s still runs %s, after\n%s", h.name, running, out)
			}
			p.awaitHealth()
			h.await("systemctl show --value -p StatusText haldir | grep -o OK:", "OK:")
			p.Logf("%s is upgraded from %s", h.name, old)
		}
	})
}

// installUpgrade installs the package, and returns the last output. A new speaker must start within 2 s, which no key
// changes. That can fail while QEMU first translates the program, and the package then advises haldir upgrade.
func (h host) installUpgrade() string {
	const retries = 2
	out := h.run(testenv.Commands(h.site, "docs/production.md", "apt install"))
	for range retries {
		if !strings.Contains(out, "the new speaker was not ready within") {
			break
		}
		h.site.Logf("%s has undone the upgrade", h.name)
		h.expect("haldir status", []string{"Warning: web1 …, web2 can take over. …"})
		out, _ = h.shell.Try("haldir upgrade") // the caller looks at the version
	}
	return out
}

// cutPower lets the master crash and return. The sync must keep the lasting connections.
func (p *production) cutPower() {
	master := p.guests[0]
	p.planned("the power cut", func() {
		p.web1.run("sync")
		p.awaitLearned()
		p.unplanned(func() {
			master.cutPower()
			p.web2.expect("haldir status", []string{"Not redundant: web2 …"})
		})
		master.powerOn()
		master.awaitBoot()
		p.awaitHealth()
	})
}

// awaitLearned waits until the backup has learned the TCP connections of the client.
func (p *production) awaitLearned() {
	const ports = "ss -Htn state established dst 192.0.2.100 | grep -o '192.0.2.50:[0-9]*'"
	for client := range strings.FieldsSeq(p.monitor.run(ports)) {
		p.web2.await("haldir connections | grep -wo "+client, client)
	}
}

// awaitCloses waits until the backup has learned which connections have closed. If the master failed before that, the
// backup would keep them open, which is one of the sync's limits, and later drains would wait for them.
func (p *production) awaitCloses() {
	const clients = `awk '$1 == "TCP" && $8 %s "ESTABLISHED" { print $2 ":" $3 }' /proc/net/ip_vs_conn`
	p.Await("the backup to learn which connections have closed", func() (string, bool) {
		closed := strings.Fields(p.web1.run(fmt.Sprintf(clients, "!=")))
		open := strings.Fields(p.web2.run(fmt.Sprintf(clients, "==")))
		stale := slices.DeleteFunc(open, func(client string) bool { return !slices.Contains(closed, client) })
		return fmt.Sprint("it still has ", stale), len(stale) == 0
	})
}

func (p *production) examineFailure() {
	for _, g := range p.guests {
		g.logEnd()
	}
	if *keepFlag {
		p.leaveToUser()
	}
}

// leaveToUser waits for an interrupt, after which the test removes the machines.
func (p *production) leaveToUser() {
	interrupt := make(chan os.Signal, 1)
	signal.Notify(interrupt, os.Interrupt)
	defer signal.Stop(interrupt)
	fmt.Printf("This opens a shell on monitor, where ssh reaches web1, web2, rs1 and rs2:\n\n\t%s bash\n\n"+
		"A machine that you reboot stays off. Ctrl-C here, or kill -INT %d, removes the machines.\n",
		strings.Join(p.monitor.Enter(), " "), os.Getpid())
	<-interrupt
}

package imported

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const keepalivedCommand = "keepalived --dont-fork --log-console --no-syslog --use-file " + theirFile

const (
	expireTemplates = "/proc/sys/net/ipv4/vs/expire_quiescent_template"
	regularUser     = "192.0.2.9"
	newUser         = "192.0.2.10"
)

// keepTemplates returns the setting from the recipe for sticky sessions.
func keepTemplates(t *testing.T) string {
	t.Helper()
	for _, b := range testenv.Blocks(t, "docs/recipes.md") {
		if strings.HasPrefix(b.Text, "[ipvs]\n") {
			return "\n" + b.Text
		}
	}
	t.Fatal("docs/recipes.md has no [ipvs] block")
	return ""
}

// shop returns a keepalived.conf with a persistent service. New clients go to serverA unless its weight is 0.
func shop(weightOfA int) string {
	const servers = "real_server %s 80 {;weight %d;};real_server %s 80 {;weight 1;}"
	return withOneService("lvs_sched fo;persistence_timeout 3600;" + fmt.Sprintf(servers, serverA, weightOfA, serverB))
}

// withOneService returns a keepalived.conf whose virtual server has these lines, separated by semicolons.
func withOneService(lines string) string {
	const file = "vrrp_instance VI_1 {;interface eth0;virtual_router_id 51;virtual_ipaddress {;%[1]s/24;};};" +
		"virtual_server %[1]s 80 {;protocol TCP;lvs_method NAT;%[2]s;};"
	return strings.ReplaceAll(fmt.Sprintf(file, sharedVIP, lines), ";", "\n")
}

// importText returns the import of a keepalived.conf.
func importText(t *testing.T, file string) string {
	sources := []keepalived.Source{{Node: "lvs1", Path: "/k", Name: "k"}, {Node: "lvs2", Priority: 90}}
	result, err := keepalived.Import(fstest.MapFS{"k": {Data: []byte(file)}}, sources)
	testenv.Must(t, err)
	return result.Text
}

// shopSite is a site whose servers tell each client their address.
type shopSite struct{ *site }

func newShopSite(t *testing.T, daemon string) shopSite {
	s := shopSite{newSite(t, daemon)}
	s.client.Batch("ip -batch -", "address add "+newUser+"/24 dev eth0")
	l := s.servers.Listen(":80")
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = fmt.Fprintln(conn, conn.LocalAddr().(*net.TCPAddr).IP) // the client reports a missing answer
			_ = conn.Close()
		}
	}()
	return s
}

// awaitPool waits until the director holds the VIP and sends new clients to exactly these servers.
func (s shopSite) awaitPool(servers ...string) {
	s.Await(fmt.Sprint("the pool ", servers), func() (string, bool) {
		var pool []string
		for _, service := range s.table() {
			for _, dest := range service.Dests {
				pool = append(pool, dest.Key.Address.String())
			}
		}
		slices.Sort(pool)
		holdsVIP := slices.Contains(s.addresses(), netip.MustParseAddr(sharedVIP))
		return fmt.Sprint(pool), holdsVIP && slices.Equal(pool, servers)
	})
}

// wantServer opens a connection from a user's address, and checks which server answers.
func (s shopSite) wantServer(when, user, want string) {
	s.Helper()
	dialer := net.Dialer{Timeout: testenv.Patience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(user)}}
	conn, err := s.client.Dial(dialer, "tcp", sharedVIP+":80")
	testenv.Must(s, err)
	defer conn.Close()
	var got string
	if _, err := fmt.Fscanln(conn, &got); got != want {
		s.Errorf("%s, %s reaches %q (error %v), want %s", when, user, got, err, want)
	}
}

func (s shopSite) wantOutput(command, part string) {
	s.Helper()
	if out, err := s.director.Try(command); err != nil || !strings.Contains(out, part) {
		s.Errorf("%s: error %v, and no %q in\n%s", command, err, part, out)
	}
}

// reloadHaldir loads a config, and checks the kernel parameter as soon as the command has returned.
func (s shopSite) reloadHaldir(text, parameter string) {
	s.Helper()
	s.director.Write(testsite.ConfigPath, text, 0o600)
	s.director.Run("haldir reload")
	s.wantOutput("cat "+expireTemplates, parameter)
}

// The import's report says that keepalived lets sticky sessions finish at weight 0.
func TestKeepalivedKeepsPersistentClientsAtWeightZero(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.Program(t, "keepalived", "keepalived")
	s := newShopSite(t, keepalivedCommand)
	s.director.Write(theirFile, shop(2), 0o600)
	s.daemon.Start()
	s.awaitPool(serverA, serverB)
	s.wantServer("at first", regularUser, serverA)

	s.director.Write(theirFile, shop(0), 0o600)
	s.daemon.Signal(syscall.SIGHUP)
	s.awaitPool(serverB)
	s.wantServer("at weight 0", regularUser, serverA)
	s.wantServer("at weight 0", newUser, serverB)
}

func TestSettingKeepsPersistentClientsAtWeightZero(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newShopSite(t, "haldir run")
	s.director.Write(testsite.ConfigPath, importText(t, shop(2)), 0o600)
	s.daemon.Start()
	s.awaitPool(serverA, serverB)
	s.wantServer("at first", regularUser, serverA)

	s.reloadHaldir(importText(t, shop(0))+keepTemplates(t), "0")
	s.awaitPool(serverB)
	s.wantServer("with the setting", regularUser, serverA)
	s.wantServer("with the setting", newUser, serverB)
	s.wantOutput("haldir trace "+regularUser+" "+sharedVIP+":80", serverA+":80, chosen by the template")
	if out, _ := s.director.Try("haldir doctor"); strings.Contains(out, "expire") { // other findings don't matter
		t.Errorf("the doctor objects to the setting:\n%s", out)
	}

	s.reloadHaldir(importText(t, shop(0)), "1")
	s.wantOutput("haldir trace "+regularUser+" "+sharedVIP+":80", serverB+":80, chosen by the scheduler")
	s.wantServer("without the setting", regularUser, serverB)
	testenv.Must(t, s.daemon.Stop())
	s.wantOutput("cat "+expireTemplates, "0")
}

// The host starts with the parameter on, so this test also shows that haldir turns it off and restores it.
func TestDrainWaitsForPersistentClients(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newShopSite(t, "haldir run")
	s.director.Sysctl("1", "ipv4/vs/expire_quiescent_template")
	s.director.Write(testsite.ConfigPath, importText(t, shop(2))+keepTemplates(t), 0o600)
	s.daemon.Start()
	s.awaitPool(serverA, serverB)
	s.wantServer("at first", regularUser, serverA)

	drain := testenv.Commands(t, "docs/recipes.md", "haldir drain")
	s.wantOutput(strings.Replace(drain, "192.0.2.11", serverA, 1), "it keeps 1 persistent client")
	s.wantServer("during the drain", regularUser, serverA)
	s.wantServer("during the drain", newUser, serverB)
	// Without the wait for its template, the drain would end after about 5 s without traffic.
	var server api.Server
	testenv.Must(t, json.Unmarshal([]byte(s.director.Run("haldir drain --json --timeout 15s web "+serverA)), &server))
	if d := server.Draining(); d.Ended.Before(d.Until) || d.Left != 0 {
		t.Errorf("the drain is %+v, want it to end at its timeout and cut nothing", d)
	}
	if server.Persistent != 1 {
		t.Errorf("the drain reports %d persistent clients that had to move, want 1", server.Persistent)
	}
	s.Await("the removal of the server", func() (string, bool) {
		live, err := s.ipvs.Read(s.Context())
		testenv.Must(t, err)
		isA := func(d ipvsctl.LiveDest) bool { return d.Key.Address.String() == serverA }
		return fmt.Sprint(live), !slices.ContainsFunc(live[0].Dests, isA)
	})
	s.wantServer("after the drain", regularUser, serverB)

	testenv.Must(t, s.daemon.Stop())
	s.wantOutput("cat "+expireTemplates, "1")
}

package examples

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// These tests are about nodes that are also the real servers.

// serveName starts a web server that answers with the host's name.
func (h host) serveName() (stop func()) {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, h.name)
	})}
	go server.Serve(h.Listen(":80"))
	stop = func() { _ = server.Close() }
	h.site.Cleanup(stop)
	return stop
}

// askName requests the name of the server at the other end of a connection.
func askName(conn net.Conn) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(2 * echoTimeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: vip\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	name, err := io.ReadAll(response.Body)
	return string(name), err
}

// reach connects to the VIP from one of the host's addresses, or from any if source is empty, and asks who answers.
func (h host) reach(source string) (conn net.Conn, server string, err error) {
	dialer := net.Dialer{Timeout: 2 * echoTimeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	if conn, err = h.Dial(dialer, "tcp", "192.0.2.100:80"); err != nil {
		return nil, "", err
	}
	h.site.Cleanup(func() { _ = conn.Close() })
	server, err = askName(conn)
	return conn, server, err
}

// hold opens a connection from each source, and returns them by the server that has answered.
func (h host) hold(sources ...string) map[string][]net.Conn {
	h.site.Helper()
	open := make(map[string][]net.Conn)
	for _, source := range sources {
		conn, server, err := h.reach(source)
		if err != nil {
			h.site.Fatalf("%s connects to the VIP: %v", h.name, err)
		}
		open[server] = append(open[server], conn)
	}
	return open
}

var sixTimes = make([]string, 6)

// keepAsking makes one request after another, each on a new connection, until stop is called. None may fail.
func (h host) keepAsking() (stop func()) {
	ctx, cancel := context.WithCancel(h.site.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for syncx.Sleep(ctx, 50*time.Millisecond) == nil {
			conn, _, err := h.reach("")
			if err != nil {
				h.site.Errorf("a request fails: %v", err)
			}
			if conn != nil {
				_ = conn.Close()
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	h.site.Cleanup(stop)
	return stop
}

// awaitPool waits until the host's IPVS sends new connections to a number of servers on the LAN.
func (h host) awaitPool(servers int) {
	h.await("ipvsadm -Ln | grep -cE -- '-> 192.0.2.[0-9]+:80 +[A-Za-z]+ +[1-9]'", fmt.Sprint(servers))
}

// failover hands over, and returns how many connections haldir says that it has cut.
func (h host) failover() (cut int) {
	out := h.run("haldir failover --json")
	var result struct {
		Handovers []struct{ Connections struct{ Cut int } }
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil || len(result.Handovers) != 1 {
		h.site.Fatalf("haldir failover printed %s (%v)", out, err)
	}
	return result.Handovers[0].Connections.Cut
}

func TestREADMEMakesAPairOfServingNodes(t *testing.T) {
	s, client := newInitSite(t)
	web1, web2 := s.hosts["web1"], s.hosts["web2"]
	stopServer := map[string]func(){"web1": web1.serveName(), "web2": web2.serveName()}
	s.followInit(testenv.Commands(t, "README.md", "--real 192.0.2.2"))
	web1.awaitPool(2)

	open := client.hold(sixTimes...)
	if len(open["web1"]) != 3 || len(open["web2"]) != 3 {
		t.Fatalf("the clients are spread as %v", open)
	}
	for _, node := range []host{web1, web2} {
		own := node.hold(sixTimes...)[node.name]
		if len(own) != len(sixTimes) {
			t.Errorf("%d programs on %s have reached its own server, want all", len(own), node.name)
		}
		open[node.name] = append(open[node.name], own...)
	}
	stopAsking := client.keepAsking()
	for _, master := range []host{web1, web2} {
		master.await("haldir status", "OK: "+master.name)
		if cut := master.failover(); cut > 0 {
			t.Errorf("%s reports %d cut connections", master.name, cut)
		}
		for server, conns := range open {
			for _, conn := range conns {
				if got, err := askName(conn); got != server {
					t.Fatalf("after %s has handed over, %s gets %q from %s: %v",
						master.name, conn.LocalAddr(), got, server, err)
				}
			}
		}
	}
	for _, conns := range open {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}

	rollingReboot := testenv.Commands(t, "README.md", "haldir drain")
	for _, node := range []host{web1, web2} {
		node.reboot = func() {
			node.run("systemctl stop haldir")
			stopServer[node.name]()
			node.LosePower()
			node.PowerOn()
			node.installUnits()
			node.serveName()
			node.run("systemctl start haldir-realserver; systemctl start haldir")
			node.await("haldir status | grep -o 'can take over'", "can")
		}
		s.hosts[node.name] = node
	}
	s.play(rollingReboot)
	s.play(strings.NewReplacer("web1", "web2", "192.0.2.2", "192.0.2.3").Replace(rollingReboot))
	stopAsking()
	web1.awaitPool(2)
	if open := client.hold(sixTimes...); len(open) != 2 {
		t.Errorf("after the reboots, the clients are spread as %v", open)
	}
}

const servingNodesConfig = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { %s }
addresses = ["192.0.2.100/24"]

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
scheduler = "rr"
check = { type = "tcp", every = "1s" }
real = [%s]
%s
`

// newServingNodes starts web1, web2 and so on with further settings, and returns them with a client that has the
// addresses in sixSources.
func newServingNodes(t *testing.T, count int, settings string) (nodes []host, client host) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newSite(t)
	var priorities, servers []string
	for i := range count {
		name, address := fmt.Sprint("web", i+1), fmt.Sprint("192.0.2.", i+2)
		nodes = append(nodes, s.host(name).plug("eth0", "lan", address+"/24"))
		priorities = append(priorities, fmt.Sprintf("%s = %d", name, 150-50*i))
		servers = append(servers, fmt.Sprintf("{ address = %q }", address))
	}
	text := fmt.Sprintf(servingNodesConfig, strings.Join(priorities, ", "), strings.Join(servers, ", "), settings)
	for _, h := range nodes {
		h.serveName()
		h.Write(testsite.ConfigPath, text, 0o644)
		h.run("haldir realserver apply")
		h.Start("haldir run")
		nodes[0].awaitVIP()
	}
	nodes[0].awaitPool(count)
	for _, h := range nodes {
		h.await("haldir status", "OK: web1")
	}
	client = s.host("client")
	client.Plug("eth0", "lan", strings.Fields(strings.Join(sixSources, "/24 ")+"/24")...)
	return nodes, client
}

var sixSources = []string{"192.0.2.31", "192.0.2.32", "192.0.2.33", "192.0.2.34", "192.0.2.35", "192.0.2.36"}

func TestPersistentClientsStaySpreadAfterAMove(t *testing.T) {
	nodes, client := newServingNodes(t, 3, `persistence = "6m"`)
	web1, web2, web3 := nodes[0], nodes[1], nodes[2]
	if cut := web1.failover(); cut > 0 {
		t.Errorf("without any client, haldir failover reports %d cut connections", cut)
	}
	if open := client.hold(sixSources...); len(open) != 3 {
		t.Errorf("right after a handover, the clients are spread as %v", open)
	}

	// Only the master may test the other nodes at the VIP, so no backup may have become a persistent client.
	web2.await("haldir status", "OK: web2")
	if table := web2.run("ipvsadm -Lnc"); regexp.MustCompile(`192\.0\.2\.[24]:0 `).MatchString(table) {
		t.Errorf("a backup's test has gone through the master's IPVS:\n%s", table)
	}

	web1.LosePower()
	web2.awaitPool(2)
	web2.run("haldir maintenance on")
	if open := client.hold(sixSources...); len(open["web2"]) == 0 || len(open[web3.name]) == 0 {
		t.Errorf("right after the master went into maintenance, the clients are spread as %v", open)
	}
}

func TestSNATConnectionsToTheMastersAreResetAndCounted(t *testing.T) {
	nodes, client := newServingNodes(t, 3, "forward = \"snat\"\n[connection_sync]\ninterface = \"eth0\"\nid = 100")
	open := client.hold(sixSources...)
	if len(open) != 3 {
		t.Fatalf("the clients are spread as %v", open)
	}
	if cut := nodes[0].failover(); cut != 4 {
		t.Errorf("haldir failover reports %d cut connections, want the 4 to web1 and web2", cut)
	}
	for server, conns := range open {
		for _, conn := range conns {
			_, err := askName(conn)
			var want error = syscall.ECONNRESET
			if server == "web3" {
				want = nil
			}
			if !errors.Is(err, want) {
				t.Errorf("a connection to %s: got %v, want %v", server, err, want)
			}
		}
	}
}

// The kernel takes up to 3 s to sync a new connection, and a failback doesn't wait for that.
func TestFailbackKeepsTheNewestConnections(t *testing.T) {
	nodes, client := newServingNodes(t, 2, "[connection_sync]\ninterface = \"eth0\"\nid = 100")
	web1, web2 := nodes[0], nodes[1]
	web1.failover()
	web2.awaitPool(2)

	open := client.hold(sixSources...)
	web1.Start("haldir failback")
	web2.awaitPool(1)
	newest := client.hold(sixTimes[:2]...)
	if len(newest["web1"]) != 2 {
		t.Errorf("during the election, new connections go to %v, want the successor's server", newest)
	}
	open["web1"] = append(open["web1"], newest["web1"]...)
	web1.awaitPool(2)
	for server, conns := range open {
		for _, conn := range conns {
			if got, err := askName(conn); got != server {
				t.Errorf("a connection to %s gets %q: %v", server, got, err)
			}
		}
	}
}

func TestTwoMastersDoNotForwardToEachOther(t *testing.T) {
	nodes, client := newServingNodes(t, 2, "")
	nodes[1].site.Switches.Run(`nft 'add table bridge split
		add chain bridge split forward { type filter hook forward priority 0; }
		add rule bridge split forward meta l4proto vrrp drop'`)
	nodes[1].await("ip address show dev eth0 | grep -o 192.0.2.100/", "192")
	nodes[0].awaitPool(1)
	nodes[1].awaitPool(1)
	client.hold(sixSources...)
}

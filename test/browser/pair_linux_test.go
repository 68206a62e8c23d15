package browser

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const pairConfig = `
[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { web1 = 150, web2 = 100 }
interval = "500ms"
addresses = ["192.0.2.100/24"]
linger = "1m"
preempt = false

[[vrrp]]
name = "mail"
interface = "eth0"
router_id = 101
priority = { web1 = 150, web2 = 100 }
interval = "500ms"
addresses = ["192.0.2.101/24"]
preempt = false

[api]
listen = "0.0.0.0:9512"
`

// tunnel forwards a port on loopback to the status page at an address, as ssh -L to the client would. It returns the
// URL.
func tunnel(t *testing.T, client *testsite.Host, address string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	ended := make(chan struct{})
	t.Cleanup(func() {
		listener.Close()
		<-ended
	})
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // either side may disappear
		to.Close()
	}
	go func() {
		defer close(ended)
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := client.Dial(net.Dialer{Timeout: time.Second}, "tcp", address+":9512")
			if err != nil {
				near.Close()
				continue
			}
			go pipe(near, far)
			go pipe(far, near)
		}
	}()
	return "http://" + listener.Addr().String()
}

// listedMoves returns the moves in haldir events --pair --moves, as the page has to show them.
func listedMoves(t *testing.T, node *testsite.Host) (moves []string) {
	out, _ := node.Try("haldir events --pair --moves --json 2>/dev/null") // it fails if the other node is down
	for line := range strings.Lines(out) {
		var m timeline.Move
		testenv.Must(t, json.Unmarshal([]byte(line), &m))
		if m.Kind != "" { // the last line may be the error
			moves = append(moves, fmt.Sprint(strings.Replace(m.Route(), "->", "→", 1), " ", m.Kind, " ", m.Why()))
		}
	}
	slices.Reverse(moves)
	return moves
}

func TestPageOfARealPair(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	site := testsite.New(t)
	web1 := site.Host("web1").Plug("eth0", "lan", "192.0.2.2/24")
	web2 := site.Host("web2").Plug("eth0", "lan", "192.0.2.3/24")
	client := site.Host("client").Plug("eth0", "lan", "192.0.2.7/24")
	page1, page2 := tunnel(t, client, "192.0.2.2"), tunnel(t, client, "192.0.2.3")
	viaVIP := tunnel(t, client, "192.0.2.100")
	b := newTab(t)
	for _, node := range []*testsite.Host{web1, web2} {
		node.Write(testsite.ConfigPath, pairConfig, 0o644)
	}
	web1.Run("haldir pair key >/etc/haldir/pair.key")
	web2.Write("/etc/haldir/pair.key", web1.Run("cat /etc/haldir/pair.key"), 0o600)
	awaitOutput := func(node *testsite.Host, command string, parts ...string) {
		t.Helper()
		site.Await(command, func() (string, bool) {
			out, _ := node.Try(command)
			return out, !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(out, part) })
		})
	}
	wantMovesOf := func(node *testsite.Host) {
		t.Helper()
		site.Await("the moves of haldir events on the page", func() (string, bool) {
			b.run(`document.querySelector(".events > .rest:not([open]) > summary")?.click()`)
			got, want := b.text(".move"), strings.Join(listedMoves(t, node), "\n")
			return got + "\ninstead of\n" + want, got == want && want != ""
		})
	}
	daemon1 := web1.Start("env TZ=Asia/Tokyo haldir run")
	awaitOutput(web1, "haldir events --moves", "web", "mail")
	daemon2 := web2.Start("env TZ=UTC haldir run")
	awaitOutput(web1, "haldir status", "OK: web1 ", "pair key in use")

	t.Log("through the VIP, the page follows a handover, and shows the new master's events")
	b.open(viaVIP)
	b.await(".events", "Events on web1", "start web1: started")
	b.await("#about", zoneName, "times inside messages are UTC+09:00")
	web1.Run("haldir failover")
	const failover = "web1 → web2 planned mail, web: haldir failover on web1, by root"
	text := b.await(".events", "Events on web2", "start web2: started", failover)
	if strings.Contains(text, "start web1") {
		t.Errorf("web2's page has web1's events: %s", text)
	}
	web1.Run("haldir failback")
	b.await(".events", "Events on web1", "web2 → web1 planned mail, web: haldir failback on web1, by root")
	wantMovesOf(web1)
	const timesOfMoves = ".entry:has(.move) > time"
	times := b.text(timesOfMoves)

	t.Log("the other node has the same moves at the same times, and shows when maintenance ends")
	b.open(page2)
	b.await(".events", "Events on web2")
	wantMovesOf(web2)
	b.await(timesOfMoves, times)
	web2.Run("haldir maintenance on --for 2h --reason kernel")
	status, err := web2.API().Status(t.Context())
	testenv.Must(t, err)
	until := status.Maintenance.Until.In(browserZone).Format(time.TimeOnly)
	ends := []string{"maintenance of web2 ends automatically at", until}
	b.await("header", ends...)
	b.look("maintenance")
	b.open(page1)
	b.await("#about", "on web1")
	b.await("header", ends...)
	web2.Run("haldir maintenance off")
	awaitOutput(web1, "haldir status", "OK: web1 ")

	t.Log("the survivor of a crash still knows who ran the commands")
	b.open(page2)
	crashed := time.Now()
	web1.LosePower()
	b.await(".events", "Events on web2", "web1 → web2 failure")
	wantMovesOf(web2)
	b.await(".move", failover)

	t.Log("the node that crashed dates that before the takeover")
	web1.PowerOn()
	daemon1.Start()
	awaitOutput(web1, "haldir status", "Last failure", "last known to be alive", "pair key in use")
	status, err = web1.API().Status(t.Context())
	testenv.Must(t, err)
	if status.LastFailure.At.After(crashed) {
		t.Errorf("web1 crashed at %v, but its last failure is %+v", crashed, status.LastFailure)
	}
	died := status.LastFailure.At.In(browserZone).Format(time.TimeOnly)
	b.open(page1)
	b.await("header", "Last failure: ", died)
	b.await(".entry", died+" crash web1: died", "web1 → web2 failure")
	wantMovesOf(web1)
	b.look("crash")

	t.Log("a director that hangs is an event")
	for _, p := range status.Processes {
		if p.Role == string(supervisor.Director) {
			web1.Run(fmt.Sprint("kill -STOP ", p.PID))
		}
	}
	b.await(".entry:has(.bad)", "director process restarted after its death", "it hung")

	t.Log("the page says that haldir has stopped")
	b.open(page2)
	b.await("#about", "on web2")
	daemon2.Kill()
	b.await("header", "No answer from web2", "It was: ")
}

//go:build machines

package recorder

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// edge is the virtual router of most stories.
const edge = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
`

// isWell ends the verdict on a healthy pair.
const isWell = "lvs2 can take over."

// pair is the site of one story.
type pair struct {
	*testsite.Site
	story      string
	lvs1, lvs2 *node
}

func newPair(t *testing.T, story string) *pair {
	p := &pair{Site: testsite.New(t), story: story}
	p.lvs1 = p.addNode("lvs1", "192.0.2.2")
	p.lvs2 = p.addNode("lvs2", "192.0.2.3")
	return p
}

// start starts both directors with a configuration, and waits until lvs1 is master and lvs2 is backup.
func (p *pair) start(config string) {
	p.lvs1.start(config)
	p.lvs1.awaitMessage(`"state":"master"`)
	p.lvs2.start(config)
	p.lvs2.awaitMessage(`"state":"backup"`)
}

// awaitText waits until read returns something that contains all texts, and returns that.
func (p *pair) awaitText(what string, read func() string, texts []string) (found string) {
	p.Helper()
	missing := func(text string) bool { return !strings.Contains(found, text) }
	p.Await(what+" with "+strings.Join(texts, " and "), func() (string, bool) {
		found = read()
		return found, found != "" && !slices.ContainsFunc(texts, missing)
	})
	return found
}

// node is a director or a real server. Its disk also has the folder run, which is /run/haldir.
type node struct {
	*testsite.Host
	pair   *pair
	daemon *testsite.Daemon
	trace  trace
}

func (p *pair) addNode(name, address string) *node {
	n := &node{Host: p.Host(name).Plug("eth0", "lan", address+"/24"), pair: p}
	n.trace.path = n.Disk + "/trace"
	testenv.Must(p, os.Mkdir(n.Disk+"/run", 0o755))
	n.Run("mount --mkdir --bind " + n.Disk + "/run /run/haldir")
	return n
}

func (n *node) configure(config string) { n.Write(testsite.ConfigPath, config, 0o644) }

func (n *node) start(config string) {
	n.configure(config)
	n.daemon = n.Start(n.trace.command("haldir run"))
}

// awaitFile returns a file of the disk, once it contains all texts.
func (n *node) awaitFile(name string, texts ...string) string {
	n.pair.Helper()
	read := func() string {
		content, _ := os.ReadFile(filepath.Join(n.Disk, name)) // it may not exist yet
		return string(content)
	}
	return n.pair.awaitText(name+" of "+n.Name, read, texts)
}

// awaitStatus returns the status in JSON, once it contains all texts.
func (n *node) awaitStatus(texts ...string) string {
	n.pair.Helper()
	read := func() string {
		status, _ := n.Try("haldir status --json") // the exit status is 1 if the pair has a problem
		return status + "\n"
	}
	return n.pair.awaitText("the status of "+n.Name, read, texts)
}

// awaitAnswer returns the answer of the API to a request, once it contains all texts.
func (n *node) awaitAnswer(request string, texts ...string) string {
	n.pair.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(n.Disk, "run", api.SocketName))
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial}}
	defer client.CloseIdleConnections()
	read := func() string {
		response, err := client.Get("http://haldir/" + api.Version + "/" + request)
		testenv.Must(n.pair, err)
		defer response.Body.Close()
		answer, err := io.ReadAll(response.Body)
		testenv.Must(n.pair, err)
		return string(answer)
	}
	return n.pair.awaitText("the answer of "+n.Name, read, texts)
}

// awaitMessage returns the last message to the other director, once it contains all texts.
func (n *node) awaitMessage(texts ...string) string {
	n.pair.Helper()
	read := func() string {
		all := n.peerMessages()
		if len(all) == 0 {
			return ""
		}
		return all[len(all)-1]
	}
	return n.pair.awaitText("a message of "+n.Name, read, texts)
}

// webServer answers each request, unless a story gives it a fault.
type webServer struct{ slow, broken atomic.Bool }

// slowAnswer is longer than the timeout of a tracker, but not of a patient one.
const slowAnswer = 3 * time.Second

func (s *webServer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if s.slow.Load() {
		<-time.After(slowAnswer)
	}
	if s.broken.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// serve starts a web server at port 80, until the story ends.
func (n *node) serve() *webServer {
	s := &webServer{}
	listener := n.Listen(":80")
	go func() { _ = http.Serve(listener, s) }()
	return s
}

//go:build machines

package examples

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// makeProxyImage makes a stand-in for the proxy of compose.yaml, which answers with the name of its host. Its container
// outlives the server, as under supervisord.
const makeProxyImage = `
mkdir -p proxy/bin
cp /bin/busybox proxy/bin
hostname >proxy/index.html
echo 'trap exit TERM; busybox httpd; busybox sleep 1d & wait' >proxy/start
tar c -C proxy . | docker import --change 'CMD ["/bin/busybox", "sh", "/start"]' - docker.io/library/nginx:stable`

// TestContainers follows the recipes for containers. Everything happens to web1, so one emulated machine is enough for
// Docker: web2 always has Podman. test/scripts/test-containers runs it.
func TestContainers(t *testing.T) {
	t.Run("Podman", func(t *testing.T) {
		t.Parallel()
		p := newContainerPair(t)
		p.web1 = p.podmanHost("web1", "192.0.2.2")
		p.followRecipe(p.web1, p.web2)
		p.runPods()
	})
	t.Run("Docker", func(t *testing.T) {
		t.Parallel()
		p := newContainerPair(t)
		p.web1 = p.dockerHost("web1", "192.0.2.2", p.client)
		p.slowTimers()
		p.followRecipe(p.web2)
		p.startService()
		p.chooseARM()
		p.importForKubelet()
	})
}

// containerPair has two hosts with a container engine, and a client.
type containerPair struct {
	*site
	client, web1, web2 host
}

// newContainerPair returns a pair that still lacks web1.
func newContainerPair(t *testing.T) *containerPair {
	p := &containerPair{site: newSite(t)}
	p.Patience = 4 * time.Minute
	p.client = p.host("client").plug("eth0", "lan", "192.0.2.50/24")
	p.web2 = p.podmanHost("web2", "192.0.2.3")
	return p
}

func (p *containerPair) onBoth(script string) {
	p.Helper()
	p.web1.run(script)
	p.web2.run(script)
}

// slowTimers gives the example timers that an emulated machine can keep.
func (p *containerPair) slowTimers() {
	timeout := *intervalFlag * 5
	const edit = `sed -i 's/"1s"/"%v"/; s/"300ms"/"%[2]v"/; $a interval = "%[2]v"' container-pair.toml`
	p.onBoth(fmt.Sprintf(edit, timeout, *intervalFlag))
}

// sentence returns the command in a sentence of the page.
func (p *containerPair) sentence(beginning string) string {
	return strings.TrimSpace(testenv.InSentence(p, "docs/install.md", beginning))
}

// inReference returns the command or setting in a sentence of the reference, which lists a container's privileges.
func (p *containerPair) inReference(beginning string) string {
	return strings.TrimSpace(testenv.InSentence(p, "docs/reference/host.md", beginning))
}

// followRecipe starts the pair with Compose, and takes it through all that the page describes.
func (p *containerPair) followRecipe(withPodman ...host) {
	p.onBoth(makeProxyImage)
	if *bareFlag {
		awaitInterrupt()
		p.SkipNow()
	}
	p.Cleanup(p.examineFailure)
	for _, h := range withPodman {
		h.run(testenv.Commands(p, "docs/install.md", "podman.socket"))
	}
	p.start()
	p.killServer()
	p.handOver("a stop", func() {
		p.web1.run(p.sentence("docker stop"))
		p.web1.run("docker start haldir")
	})
	p.handOver("a restart", func() { p.web1.run(p.sentence("docker restart")) })
	p.handOver("a new image", p.update)
	p.handOver("a reboot", func() {
		p.web1.run(p.sentence("docker-compose stop"))
		p.web1.reboot()
	})
	p.removeByForce()
}

func (p *containerPair) start() {
	p.onBoth(testenv.Commands(p, "docs/install.md", "container-pair.toml"))
	p.returnToWeb1()
	status := p.sentence("docker exec haldir")
	p.web1.await(status+" | grep -o 'published port'", "published port")
	for _, h := range []host{p.web1, p.web2} {
		for line := range strings.Lines(h.run(p.sentence("docker logs"))) {
			if !strings.Contains(line, "level=INFO") {
				p.Errorf("a healthy start on %s logs %s", h.name, line)
			}
		}
	}
	p.Log("the pair is OK")
}

// returnToWeb1 waits until the pair is healthy and web1 serves.
func (p *containerPair) returnToWeb1() {
	p.Helper()
	status := p.sentence("docker exec haldir")
	p.web2.await(status, "OK")
	const failback = "docker exec haldir haldir failback >/dev/null 2>&1 || true" // it fails if there is nothing to do
	p.web2.await(failback+"; "+status, "OK: web1 ")
	p.awaitAnswerOf("web1")
}

// killServer ends the server on web1, but not its container.
func (p *containerPair) killServer() {
	p.web1.run("pkill --full --exact 'busybox httpd'")
	p.awaitAnswerOf("web2")
	p.web2.await("docker exec haldir haldir status || true", "Not redundant: web2 ")
	p.web1.run("docker exec proxy /bin/busybox httpd")
	p.returnToWeb1()
	p.Log("the address has left a dead server")
}

// withNextVersion makes a command name the second image of test/scripts/test-containers.
func withNextVersion(command string) string {
	return regexp.MustCompile(`\d+\.\d+\.\d+`).ReplaceAllString(command, "99.1.0")
}

func (p *containerPair) update() {
	const version = `docker inspect --format '{{index .Config.Labels "org.opencontainers.image.version"}}' haldir`
	for _, h := range []host{p.web2, p.web1} {
		p.web2.await(p.sentence("docker exec haldir"), "OK")
		h.run(withNextVersion(testenv.Commands(p, "docs/install.md", "s,localhost/haldir")))
		h.await(version, "99.1.0")
	}
}

func (p *containerPair) removeByForce() {
	const addresses = "ip -brief address show to 192.0.2.100"
	p.web1.run("docker kill haldir; docker rm -f haldir")
	p.web2.await(addresses, "eth0")
	p.web1.await(addresses, "eth0")
	p.web1.run(testenv.Commands(p, "docs/install.md", "haldir cleanup"))
	if left := p.web1.run(addresses); left != "" {
		p.Errorf("after the cleanup, web1 has %s", left)
	}
	p.awaitAnswerOf("web2")
	p.Log("the cleanup has removed the address")
}

// handOver does some work that moves the address to web2, and then returns it. No new connection may fail.
func (p *containerPair) handOver(name string, work func()) {
	p.Helper()
	ctx, cancel := context.WithCancel(p.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer cancel()
	client.Go(func() {
		answers := make(map[string]int)
		for syncx.Sleep(ctx, 100*time.Millisecond) == nil {
			server, err := p.ask()
			if err != nil {
				p.Errorf("%s: at %s: %v", name, time.Now().Format(time.StampMilli), err)
			}
			answers[server]++
		}
		p.Logf("%s: answers %v", name, answers)
	})
	// TCP would bridge the gap of a takeover, so the log has to show that it was a handover.
	since := time.Now().Format(time.RFC3339Nano)
	work()
	p.web2.await("docker logs --since "+since+" haldir 2>&1 | grep 'became master.*haldir was stopped on web1'", "")
	p.returnToWeb1()
}

// ask makes a request on a new connection, and returns the name of the host that answers.
func (p *containerPair) ask() (string, error) {
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return p.client.Dial(net.Dialer{Timeout: stallTimeout}, network, address)
	}
	client := http.Client{Timeout: stallTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get("http://192.0.2.100/")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return strings.TrimSpace(string(body)), err
}

func (p *containerPair) awaitAnswerOf(name string) {
	p.Helper()
	p.client.await("curl --silent --show-error --max-time 3 http://192.0.2.100/", name)
}

// startService starts a DR director in both documented ways: privileged, and with its parameters set on the host.
func (p *containerPair) startService() {
	const loaded = "grep -o TCP /proc/net/ip_vs"
	p.web2.run("docker stop haldir")
	p.web1.run("sed 's/lvs1/web1/' dr-pair.toml >/etc/haldir/haldir.toml; " + p.inReference("modprobe ip_vs"))
	p.web1.shell.Write("/root/rights.yaml", "services: {haldir: {"+p.inReference("privileged:")+"}}", 0o644)
	p.web1.run("docker-compose -f compose.yaml -f rights.yaml up -d")
	p.web1.await(loaded, "TCP")

	p.web1.run("docker-compose up -d; ! " + loaded)
	p.web1.await(`docker logs haldir 2>&1 | grep -oP 'set \K\S+ = \d+' >/etc/sysctl.d/haldir.conf`, "")
	p.web1.run("sysctl --load /etc/sysctl.d/haldir.conf")
	p.web1.await(loaded, "TCP")
	p.web1.run("docker stop haldir")
	p.Log("a service has started")
}

func (p *containerPair) chooseARM() {
	const architecture = "docker inspect --format '{{.Architecture}}' localhost/haldir:99.1.0"
	p.web1.await(architecture, "amd64")
	p.web1.run(withNextVersion(p.sentence("docker tag")))
	p.web1.await(architecture, "arm64")
}

// importForKubelet checks that containerd runs the image under the name in the pod.
func (p *containerPair) importForKubelet() {
	p.web1.run(testenv.Commands(p, "docs/install.md", "images import"))
	image := p.web1.run("sed -n 's/.* image: //p' /etc/kubernetes/manifests/haldir.yaml")
	p.web1.run("ctr --namespace k8s.io run --rm " + image + " check haldir version")
}

// runPods runs the example for Kubernetes as pods: first without API servers, as before kubeadm init.
func (p *containerPair) runPods() {
	p.onBoth("docker-compose down; rm -r /var/lib/haldir /run/haldir")
	p.onBoth("sed 's/, master3 = 100//; s/master/web/g' kubernetes-api.toml >/etc/haldir/haldir.toml")
	p.onBoth(testenv.Commands(p, "docs/install.md", "kube play"))
	status := p.sentence("podman exec") + " || true"
	p.web2.await(status, "Not served: web1 holds 192.0.2.100")

	readiness := p.web1.serveReadiness()
	p.web2.await(status, "Not redundant: web1 ")
	p.web2.serveReadiness()
	p.web2.await(status, "OK: web1 ")
	readiness.Store(http.StatusInternalServerError)
	p.web2.await(status, "Not redundant: web2 ")
}

// serveReadiness stands in for an API server. It returns the status of its answers, which is 200 at first.
func (h host) serveReadiness() *atomic.Int32 {
	var status atomic.Int32
	status.Store(http.StatusOK)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) })
	server := httptest.Server{Listener: h.Listen(":6443"), Config: &http.Server{Handler: mux}}
	server.StartTLS()
	h.site.Cleanup(server.Close)
	return &status
}

func (p *containerPair) examineFailure() {
	if !p.Failed() {
		return
	}
	for _, h := range []host{p.web1, p.web2} {
		out, _ := h.shell.Try("docker ps --all; docker logs --tail 40 haldir") // the output has the error
		p.Logf("%s:\n%s", h.name, out)
	}
	if *keepFlag {
		awaitInterrupt()
	}
}

// awaitInterrupt leaves the hosts to the user.
func awaitInterrupt() {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	fmt.Printf("Ctrl-C here, or kill -INT %d, removes the hosts.\n", os.Getpid())
	<-interrupted.Done()
}

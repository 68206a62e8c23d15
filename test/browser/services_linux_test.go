package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api/web"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/test/guesttest"
)

// Chromium is too slow in the test VM, and the host may lack IPVS. So the pair runs in the VM and prints its
// answers to the page's requests in each scene, and the host replays that.

const (
	haldirInGuest = "/haldir"
	// recordVariable is set for the half of the test that runs in the VM.
	recordVariable = "HALDIR_TEST_RECORD_PAGE"
	scenePrefix    = "scene: "
)

// scene holds a node's answers, by path.
type scene map[string]json.RawMessage

// server returns the address of one of the lab's real servers.
func server(spec lab.Spec, number int) string {
	return netip.AddrPortFrom(lab.Host(spec.Families()[0].Segment, lab.HostReal+number-1), lab.ServicePort).String()
}

func servicesSpec() lab.Spec {
	spec := lab.DefaultSpec(lab.ForwardDR)
	spec.Lab.RealServers = 3
	spec.Lab.Interval = 500 * time.Millisecond
	spec.Lab.Extra = "[api]\nlisten = \"127.0.0.1:9512\""
	spec.Client = lab.Requests{UDP: 20, Timeout: time.Second}
	spec.Services = spec.Services[:1]
	return spec
}

func recordScenes(t *testing.T) {
	ctx, spec := t.Context(), servicesSpec()
	cluster, err := lab.New(spec, lab.Options{Haldir: haldirInGuest})
	testenv.Must(t, err)
	defer cluster.Close()
	d1, d2 := cluster.Node("d1"), cluster.Node("d2")
	get := func(n *lab.Node, path string) []byte {
		dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
			err = n.Do(func() (err error) {
				conn, err = net.Dial(network, address)
				return err
			})
			return conn, err
		}
		client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		response, err := client.Get("http://127.0.0.1:9512" + path)
		testenv.Must(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		testenv.Must(t, err)
		return body
	}
	record := func(n *lab.Node) {
		checks := get(n, "/checks?real="+server(spec, 1))
		line, err := json.Marshal(scene{"/page.json": get(n, "/page.json"), "/checks": checks})
		testenv.Must(t, err)
		fmt.Printf("%s%s\n", scenePrefix, line)
	}
	haldir := func(n *lab.Node, args ...string) {
		_, err := n.Haldir(ctx, append(args, "--run-dir", n.RunDir())...)
		testenv.Must(t, err)
	}

	testenv.Must(t, cluster.Start(ctx))
	testenv.Must(t, d1.AwaitServing(ctx))
	testenv.Must(t, cluster.AwaitWell(ctx))
	client, err := cluster.StartClient(ctx, nil)
	testenv.Must(t, err)
	testenv.Must(t, client.Until(ctx, "udp", "an answer", func(t traffic.Tick) bool { return t.Good() > 0 }))
	testenv.Await(t, "the kernel's rates", func() bool {
		s, err := d1.Status(ctx)
		return err == nil && s.Services[0].Stats != nil && s.Services[0].Stats.InPacketRate > 0
	})
	record(d1)

	testenv.Must(t, cluster.Node("rs1").Silence())
	testenv.Must(t, d1.AwaitPool(ctx, 2))
	haldir(d1, "disable", "udp", server(spec, 2), "--reason", "new disk")
	record(d1)
	record(d2)
}

func TestPageOfAPairWithRealServers(t *testing.T) {
	if os.Getenv(recordVariable) != "" {
		recordScenes(t)
		return
	}
	testenv.Long(t)
	testenv.HostOnly(t)
	testenv.Program(t, "chromium", "chromium")
	scenes := scenesFromGuest(t)
	var current atomic.Pointer[scene]
	page := web.Handler(nil)
	replay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			page.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write((*current.Load())[r.URL.Path])
	}))
	defer replay.Close()
	spec := servicesSpec()

	current.Store(&scenes[0])
	b := newTab(t)
	b.open(replay.URL)
	b.await("header.good", "OK: d1 ")
	b.await("main", "Services, as seen from d1", "3 of 3 in use")
	b.want(`document.querySelectorAll("figure").length`, "4")
	if rates := b.text("figcaption"); strings.Contains(rates, "\n0 packets/s") {
		t.Errorf("the master shows no traffic: %s", rates)
	}

	current.Store(&scenes[1])
	b.await("header.warn", "Warning: d1 ", "But 1 of 3 real servers is down.")
	b.await("main", "1 of 3 in use")
	b.await("summary.row.warn", server(spec, 2), "disabled", "new disk", "haldir enable udp "+server(spec, 2))
	b.await(".entry:has(.bad)", "up to down")
	b.run(`document.querySelector("summary.row.bad").click()`)
	b.await(".inside", "health check", "failed", "passed")
	b.look("services")

	current.Store(&scenes[2])
	b.await("main", "Services, as seen from d2", "Events on d2")
}

// scenesFromGuest runs recordScenes in a test VM.
func scenesFromGuest(t *testing.T) (scenes []scene) {
	if !testenv.Required("guest") {
		canceled, cancel := context.WithCancel(t.Context())
		cancel() // prevents a download
		_, err := guest.Prepare(canceled, "", nil)
		testenv.Needs(t, "guest", err)
	}
	program := filepath.Join(t.TempDir(), "haldir")
	build := exec.Command("go", "build", "-ldflags=-s", "-o", program, testenv.Path(t, "cmd/haldir"))
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // the VM has no C library
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building haldir: %v\n%s", err, out)
	}
	files := guest.Files{haldirInGuest: program}
	step, err := guesttest.Step(t.Context(), nil, files, ".", t.TempDir(), []string{"-test.run=^" + t.Name() + "$"})
	testenv.Must(t, err)
	var output bytes.Buffer
	options := guest.Options{
		CPUs:             1,
		CoarseTimers:     true,
		InstructionClock: true,
		Files:            files,
		Env:              []string{recordVariable + "=1"},
		BootTimeout:      5 * time.Minute,
		Timeout:          5 * time.Minute,
		Stdout:           &output,
		Stderr:           &output,
	}
	results, err := guest.RunAll(t.Context(), options, []guest.Step{step})
	if err != nil || results[0].ExitStatus() != 0 {
		t.Fatalf("in the test VM: %v %v\n%s", results, err, &output)
	}
	for line := range strings.Lines(output.String()) {
		if text, found := strings.CutPrefix(line, scenePrefix); found {
			var s scene
			testenv.Must(t, json.Unmarshal([]byte(text), &s))
			scenes = append(scenes, s)
		}
	}
	return scenes
}

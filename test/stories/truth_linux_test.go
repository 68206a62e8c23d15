package stories

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// site is a lab with one director and one service, in which mistakes are made.
type site struct {
	*pair
	family   lab.Networks
	protocol string
	tested   bool // haldir can test the real servers at the virtual address
}

// mistake is a classic mistake of an operator.
type mistake struct {
	name     string
	forwards []string
	// set makes the mistake, or repairs it.
	set func(s *site, wrong bool) error
	// found is a part of the verdict without any client, if haldir can find the mistake then.
	found string
	// answered is the share of requests that the client is expected to get through. It only shows that set works.
	answered share
}

// share is how many of its latest requests a client got through.
type share string

const (
	allThrough  share = "all"
	someThrough share = "some"
	noneThrough share = "none"
)

var noRouteBack = mistake{
	name:     "no route back",
	forwards: forwards,
	set: func(s *site, wrong bool) error {
		return s.route(wrong, noGateway, "rs1", "rs2")
	},
	answered: noneThrough,
}

var oneWithoutRouteBack = mistake{
	name:     "one server without a route back",
	forwards: forwards,
	set: func(s *site, wrong bool) error {
		return s.route(wrong, noGateway, "rs2")
	},
	answered: someThrough,
}

var mistakes = []mistake{
	{
		name:     "none",
		forwards: forwards,
		set:      func(*site, bool) error { return nil },
		answered: allThrough,
	},
	{
		name:     "no virtual address",
		forwards: []string{lab.ForwardDR, lab.ForwardTUN},
		set:      (*site).unprepare,
		found:    "no real server of",
		answered: noneThrough,
	},
	noRouteBack,
	oneWithoutRouteBack,
	{
		name:     "a route back past the director",
		forwards: []string{lab.ForwardNAT},
		set: func(s *site, wrong bool) error {
			return s.route(wrong, lab.HostRouter, "rs1", "rs2")
		},
		answered: noneThrough,
	},
	{
		name:     "a firewall on the director",
		forwards: forwards,
		set:      (*site).firewall,
		found:    "the firewall drops requests",
		answered: noneThrough,
	},
}

// TestVerdictAgreesWithClients makes each mistake, and compares the verdict with what a real client gets: before the
// client comes, while it tries, and after the repair. Three sites run side by side, because they mostly wait.
// More would overload an emulated guest.
func TestVerdictAgreesWithClients(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	haldirBinary(t) // build it before the sites start
	var sites sync.WaitGroup
	defer sites.Wait()
	slots := make(chan struct{}, 3)
	run := func(name, forward string, family lab.Networks, service lab.Service, play func(*site)) {
		slots <- struct{}{}
		sites.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) {
				s := newSite(t, forward, family, service)
				play(s)
			})
		})
	}
	for _, forward := range forwards {
		for name, family := range map[string]lab.Networks{"IPv4": lab.IPv4, "IPv6": lab.IPv6} {
			run(forward+" "+name, forward, family, lab.Service{Protocol: "tcp"}, func(s *site) {
				for _, m := range mistakes {
					if slices.Contains(m.forwards, forward) {
						s.playBeforeStart(m)
					}
				}
			})
		}
	}
	later := func(s *site) { s.playWhileServing(noRouteBack, oneWithoutRouteBack) }
	run("dr with a mark", lab.ForwardDR, lab.IPv4, lab.Service{Protocol: "tcp", Extra: "fwmark = 7"}, later)
	run("nat with UDP", lab.ForwardNAT, lab.IPv6, lab.Service{Protocol: "udp"}, later)
}

func newSite(t *testing.T, forward string, family lab.Networks, service lab.Service) *site {
	service.Name = "web"
	service.Port = lab.ServicePort
	spec := lab.DefaultSpec(forward)
	spec.Lab.Directors = 1
	spec.Lab.IPv6 = family == lab.IPv6
	spec.Services = []lab.Service{service}
	spec.Lab.Interval = 500 * time.Millisecond
	spec.Lab.CheckEvery = 3 * time.Second
	spec.Lab.CheckFall = 5
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	s := &site{
		pair:     &pair{Cluster: c, t: t, d1: c.Node("d1")},
		family:   family,
		protocol: service.Protocol,
		tested:   forward != lab.ForwardNAT,
	}
	var text strings.Builder
	spec.Services = nil
	text.WriteString(spec.Configuration())
	spec.WriteService(&text, service, family)
	s.must(os.WriteFile(c.ConfigPath, []byte(text.String()), 0o644))
	s.mustFinish(c.StartServers)
	return s
}

// playBeforeStart makes a mistake before the director starts.
func (s *site) playBeforeStart(m mistake) {
	s.must(m.set(s, true))
	s.must(s.d1.StartDirector())
	// Without clients there is no alarm unless haldir finds the mistake, and no "serves" unless it has a test.
	want := "OK: d1 holds the VIP"
	if m.found != "" {
		want = m.found
	} else if s.tested {
		want = "OK: d1 serves"
	}
	s.awaitStatus(m.name+", without clients", func(status api.Status) error {
		if pool := status.Services[0].Pool; pool.Up != pool.All {
			return errors.New("not all real servers are up")
		}
		lines := strings.Join(status.Pair.Lines, "\n")
		said := strings.Contains(lines, want)
		servedWithProblems := status.Pair.Served && len(status.Problems) > 0
		wantServed := m.found == ""
		if !said || status.Pair.Served != wantServed || servedWithProblems {
			return fmt.Errorf("want %q", want)
		}
		return nil
	})
	c := s.startClient()
	s.awaitAgreement(m.name, c, m.answered)
	if m.answered != allThrough {
		s.must(m.set(s, false))
		s.awaitAgreement(m.name+", repaired", c, allThrough)
	}
	c.stop()
	s.stopDirector(s.d1)
	s.must(os.RemoveAll(s.d1.StateDir()))
}

// playWhileServing makes mistakes while a client is served.
func (s *site) playWhileServing(list ...mistake) {
	s.must(s.d1.StartDirector())
	c := s.startClient()
	defer c.stop()
	s.awaitStatus("some answers", func(api.Status) error {
		if _, n := c.latest(); n < 30 {
			return fmt.Errorf("there were %d", n)
		}
		return nil
	})
	for _, m := range list {
		s.awaitAgreement("before "+m.name, c, allThrough)
		s.awaitMonitorResult("before "+m.name, allThrough)
		s.must(m.set(s, true))
		s.awaitAgreement(m.name+", after success", c, m.answered)
		s.awaitMonitorResult(m.name, m.answered)
		s.must(m.set(s, false))
	}
}

// awaitStatus waits until the status is right, and logs how long that took.
func (s *site) awaitStatus(what string, right func(api.Status) error) {
	s.t.Helper()
	begin := time.Now()
	s.await(what, func(ctx context.Context) error {
		status, err := s.d1.Status(ctx)
		if err == nil {
			err = right(status)
		}
		if err == nil {
			took := time.Since(begin).Round(time.Second)
			s.t.Logf("%s: after %v: %s %s", what, took, status.Pair.Text, status.Pair.Evidence)
			return nil
		}
		_ = syncx.Sleep(ctx, time.Second) // the sites share the processors
		return fmt.Errorf("%w; the status is %q, %q", err, status.Pair.Lines, status.Problems)
	})
}

// awaitAgreement waits until the client gets a share of its requests through, and the status agrees with it.
func (s *site) awaitAgreement(what string, c *asker, want share) {
	s.t.Helper()
	s.awaitStatus(what, func(status api.Status) error {
		got, _ := c.latest()
		if got != want || !s.statusAgrees(status, got) {
			return fmt.Errorf("the client gets %q of its requests through, want %s and a status that agrees", got, want)
		}
		return nil
	})
}

// statusAgrees reports whether a status is right for a client that gets a share of its requests through.
func (s *site) statusAgrees(status api.Status, got share) bool {
	rs1 := lab.Host(s.family.Segment, lab.HostReal).String()
	rs2 := lab.Host(s.family.Segment, lab.HostReal+1).String()
	problems := strings.Join(status.Problems, "\n")
	mentions := func(text string) bool { return strings.Contains(problems, text) }
	switch got {
	case allThrough:
		proven := strings.Contains(status.Pair.Evidence, "a client of")
		return status.Pair.Served && proven && problems == ""
	case someThrough:
		blamesRS1 := mentions(rs1+":") || mentions(rs1+"]")
		return status.Pair.Served && mentions(rs2) && !blamesRS1
	case noneThrough:
		if s.protocol != "udp" {
			return !status.Pair.Served && status.Pair.Remedy != ""
		}
		// Datagrams may need no answer, so they cause only a warning.
		warnsOfBoth := mentions(rs1) && mentions(rs2) && mentions("need no reply")
		unproven := strings.Contains(status.Pair.Text, "d1 holds the VIP")
		return status.Pair.Served && unproven && warnsOfBoth
	}
	return false
}

// awaitMonitorResult waits until the command agrees with the client, as a monitoring system runs it. On a busy
// machine it may first give up waiting for the director.
func (s *site) awaitMonitorResult(what string, got share) {
	s.t.Helper()
	results := map[share]string{ // the exit status and the beginning of the output
		allThrough:  "0 OK: d1 serves",
		someThrough: "1 Warning: d1 serves",
		noneThrough: "2 Not served: ",
	}
	want := results[got]
	if s.protocol == "udp" && got == noneThrough {
		want = "1 Warning: d1 holds the VIP"
	}
	s.await(what+": status --check", func(ctx context.Context) error {
		out, err := s.d1.Haldir(ctx, "status", "--check", "--run-dir", s.d1.RunDir())
		code := 0
		if exit, failed := errors.AsType[*exec.ExitError](err); failed {
			code = exit.ExitCode()
		}
		text := fmt.Sprint(code, " ", out)
		laterLineIsOK := strings.Contains(out, "\nOK")
		if !strings.HasPrefix(text, want) || laterLineIsOK {
			return fmt.Errorf("it ends with %s, want %q", text, want)
		}
		return nil
	})
}

// unprepare removes the setup of the real servers.
func (s *site) unprepare(wrong bool) (err error) {
	for _, n := range s.Nodes(lab.KindReal) {
		change := n.ApplyRealServer
		if wrong {
			change = func(ctx context.Context) error { return removeRealServer(ctx, n) }
		}
		ctx := timeoutContext(s.t, patience)
		err = errors.Join(err, change(ctx))
	}
	return err
}

// noGateway takes the place of a host number if the client is to be unreachable.
const noGateway = 0

// route sends the packets of some real servers for the client to a wrong gateway, which is given by its host number.
func (s *site) route(wrong bool, gateway int, servers ...string) (err error) {
	route := &netlink.Route{Dst: lab.IPNet(s.family.ClientSide), Type: unix.RTN_UNREACHABLE}
	if gateway != noGateway {
		via := lab.Host(s.family.Segment, gateway)
		route = &netlink.Route{Dst: route.Dst, Gw: via.AsSlice()}
	}
	for _, name := range servers {
		links := s.Node(name).NS.Links
		change := links.RouteDel
		if wrong {
			change = links.RouteAdd
		}
		err = errors.Join(err, change(route))
	}
	return err
}

// firewall drops the requests for the service on the director.
func (s *site) firewall(wrong bool) error {
	return onDirectors(s.Cluster, "changing the firewall", func(conn *nftables.Conn) {
		table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "filter"}
		nft.Remove(conn, table)
		if !wrong {
			return
		}
		chain := conn.AddChain(&nftables.Chain{
			Table:    conn.AddTable(table),
			Name:     "input",
			Type:     nftables.ChainTypeFilter,
			Hooknum:  nftables.ChainHookInput,
			Priority: nftables.ChainPriorityFilter,
		})
		const offsetDestinationPort = 2
		port := binary.BigEndian.AppendUint16(nil, lab.ServicePort)
		exprs := nft.MatchBytes(expr.PayloadBaseTransportHeader, offsetDestinationPort, port)
		exprs = append(exprs, &expr.Verdict{Kind: expr.VerdictDrop})
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
	})
}

// asker is a client that begins a request twice a second, with the sockets of the kernel.
type asker struct {
	stop    func()
	mu      sync.Mutex
	results []share // in the order of the requests; empty until a request has ended
}

func (s *site) startClient() *asker {
	ctx, cancel := context.WithCancel(s.t.Context())
	var requests sync.WaitGroup
	c := &asker{stop: func() {
		cancel()
		requests.Wait()
	}}
	s.t.Cleanup(c.stop)
	ns := s.Node(lab.Client).NS.FD
	vip := lab.Host(s.family.Segment, lab.HostVIP)
	to := netip.AddrPortFrom(vip, lab.ServicePort)
	requests.Go(func() {
		for syncx.Sleep(ctx, 500*time.Millisecond) == nil {
			i := c.beginRequest()
			requests.Go(func() {
				result := s.askFrom(ctx, ns, to)
				c.endRequest(i, result)
			})
		}
	})
	return c
}

// beginRequest records an open request, and returns its index.
func (c *asker) beginRequest() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results = append(c.results, "")
	return len(c.results) - 1
}

func (c *asker) endRequest(i int, result share) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[i] = result
}

// askFrom sends one request from a namespace. It has its own thread, so that it does not delay other requests.
func (s *site) askFrom(ctx context.Context, ns netns.NsHandle, to netip.AddrPort) share {
	result := noneThrough
	osthread.Do(func() {
		if err := netns.Set(ns); err != nil {
			return
		}
		if err := ask(ctx, s.protocol, to); err == nil {
			result = allThrough
		}
	})
	return result
}

// ask returns nil if a responder answers.
func ask(ctx context.Context, protocol string, to netip.AddrPort) error {
	const timeout = 2500 * time.Millisecond
	dialer := net.Dialer{Timeout: timeout}
	conn, err := dialer.DialContext(ctx, protocol, to.String())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if protocol == "udp" {
		if _, err := conn.Write([]byte("haldir lab: who are you?")); err != nil {
			return err
		}
	}
	_, err = conn.Read(make([]byte, 16))
	return err
}

// latest returns the share of the last six requests before the first open one, and the number of all answers.
func (c *asker) latest() (got share, answers int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ended := c.results
	if open := slices.Index(ended, ""); open >= 0 {
		ended = ended[:open]
	}
	for _, result := range ended {
		if result == allThrough {
			answers++
		}
	}
	const window = 6
	if len(ended) < window {
		return "", answers
	}
	recent := ended[len(ended)-window:]
	switch {
	case !slices.Contains(recent, noneThrough):
		return allThrough, answers
	case !slices.Contains(recent, allThrough):
		return noneThrough, answers
	}
	return someThrough, answers
}

package ipvsnl_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	moby "github.com/moby/ipvs"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// rules is ipvstest.Everything in the format of ipvsadm, written by hand.
const rules = `
-A -t 192.0.2.1:80 -s wrr
-a -t 192.0.2.1:80 -r 198.51.100.1:80 -g -w 1
-a -t 192.0.2.1:80 -r 198.51.100.2:80 -i -w 0 --tun-type ipip
-a -t 192.0.2.1:80 -r 198.51.100.3:8080 -m -w 65535 -x 1000 -y 800
-a -t 192.0.2.1:80 -r 127.0.0.1:80 -g -w 7
-A -t 192.0.2.1:443 -s sh -p 300 -M 255.255.255.0 -b sh-fallback,sh-port
-A -t 192.0.2.2:0 -s wlc -p 3600
-a -t 192.0.2.2:0 -r 198.51.100.1:0 -g -w 1
-A -u 192.0.2.1:53 -s rr -o
-a -u 192.0.2.1:53 -r 198.51.100.1:53 -m -w 3
-A -u 192.0.2.1:5060 -s rr -p 60 --pe sip
-A --sctp-service 192.0.2.1:3868 -s lc
-a --sctp-service 192.0.2.1:3868 -r 198.51.100.1:3868 -m -w 1 -x 10
-A -t [2001:db8::1]:80 -s mh -p 30 -M 64 -b mh-port
-a -t [2001:db8::1]:80 -r [2001:db8:1::1]:80 -g -w 1
-a -t [2001:db8::1]:80 -r 198.51.100.4:80 -i -w 1 --tun-type gue --tun-port 6080 --tun-remcsum
-a -t [2001:db8::1]:80 -r [2001:db8:1::2]:80 -i -w 1 --tun-type gue --tun-port 5555 --tun-csum
-a -t [2001:db8::1]:80 -r [2001:db8:1::3]:80 -i -w 1 --tun-type gre --tun-csum
-A -f 7 -s wlc
-a -f 7 -r 198.51.100.1:0 -g -w 1
-a -f 7 -r 198.51.100.2:8443 -m -w 1
-A -f 7 -6 -s sh -p 10 -b sh-fallback
-A -f 4294967295 -s nq -o
`

func ipvsadm(t *testing.T, ns *testenv.Netns, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.Command(testenv.Tool(t, "ipvsadm"), args...)
	cmd.Stdin = strings.NewReader(stdin)
	var out []byte
	var err error
	ns.Do(t, func() { out, err = cmd.CombinedOutput() })
	if err != nil {
		t.Fatalf("ipvsadm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func sortedLines(s string) []string {
	var all []string
	for line := range strings.Lines(s) {
		line = strings.TrimSpace(line)
		if line != "" {
			all = append(all, line)
		}
	}
	slices.Sort(all)
	return all
}

// unalignedLines is like sortedLines, but leaves only one space between words.
func unalignedLines(s string) (all []string) {
	for _, line := range sortedLines(s) {
		words := strings.Fields(line)
		all = append(all, strings.Join(words, " "))
	}
	return all
}

func TestIpvsadmReadsWhatWeWrite(t *testing.T) {
	h, ns := openKernel(t)
	reconcile(t, h, ipvstest.Everything(), nil)
	// ipvsadm does not save thresholds, and writes marks as signed numbers.
	asSaved := strings.NewReplacer(
		" -x 1000 -y 800", "",
		" -x 10", "",
		"-f 4294967295", "-f -1",
	)
	wantSaved := asSaved.Replace(rules)
	saved := ipvsadm(t, ns, "", "-S", "-n")
	if diff := gocmp.Diff(sortedLines(wantSaved), sortedLines(saved)); diff != "" {
		t.Errorf("ipvsadm saves other rules (-want +got):\n%s", diff)
	}
	tests := map[string][]string{
		"--thresholds": {"-> 198.51.100.3:8080 1000 800 0 0", "-> 198.51.100.1:3868 10 0 0 0", "-> 198.51.100.1:53 0 0 0 0"},
		// ipvsadm saves a local destination as a direct one.
		"--exact": {"-> 127.0.0.1:80 Local 7 0 0", "-> 198.51.100.1:80 Route 1 0 0"},
	}
	for option, want := range tests {
		listed := ipvsadm(t, ns, "", "-L", "-n", option)
		got := unalignedLines(listed)
		for _, line := range want {
			if !slices.Contains(got, line) {
				t.Errorf("ipvsadm -L %s lacks %q:\n%s", option, line, strings.Join(got, "\n"))
			}
		}
	}
}

func TestWeReadWhatIpvsadmWrites(t *testing.T) {
	h, ns := openKernel(t)
	ipvsadm(t, ns, rules, "-R")
	live, err := h.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := ipvstest.Everything().Canonical()
	for _, s := range want {
		for i := range s.Dests {
			if s.Dests[i].Forward == ipvsctl.Local { // ipvsadm has no word for it
				s.Dests[i].Forward = ipvsctl.DR
			}
		}
	}
	if diff := gocmp.Diff(want, live.Table(), comparer); diff != "" {
		t.Errorf("unexpected table (-want +got):\n%s", diff)
	}
	if ops := ipvsctl.Plan(want, live, nil); len(ops) != 0 {
		t.Errorf("adopting what ipvsadm wrote takes %v, want nothing", ops)
	}
}

func TestIpvsadmsDriftIsRepairedInPlace(t *testing.T) {
	h, ns := openKernel(t)
	desired := ipvstest.Pools(3, 2)
	reconcile(t, h, desired, nil)
	changes := [][]string{
		{"-e", "-t", "10.0.0.1:80", "-r", "198.51.100.1:80", "-m", "-w", "77"},
		{"-E", "-t", "10.0.0.2:80", "-s", "sh", "-p", "5", "-M", "0.0.0.0"},
		{"-a", "-t", "10.0.0.2:80", "-r", "198.51.100.9:80", "-g"},
		{"-D", "-t", "10.0.0.3:80"},
		{"-A", "-t", "203.0.113.1:80", "-s", "rr"},
	}
	for _, args := range changes {
		ipvsadm(t, ns, "", args...)
	}
	live, err := h.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s, _ := live.Find(desired[1].Key)
	if s.Irregular != "persistence netmask 0.0.0.0" {
		t.Errorf("Irregular = %q, want the netmask that is not a prefix length", s.Irregular)
	}
	result := reconcile(t, h, desired, nil)
	want := []string{
		"updating destination 198.51.100.1:80 of service tcp 10.0.0.1:80",
		"updating service tcp 10.0.0.2:80",
		"adding service tcp 10.0.0.3:80",
		"adding destination 198.51.100.1:80 to service tcp 10.0.0.3:80",
		"adding destination 198.51.100.2:80 to service tcp 10.0.0.3:80",
		"deleting destination 198.51.100.9:80 from service tcp 10.0.0.2:80",
	}
	var got []string
	for _, op := range result.Ops {
		got = append(got, op.String())
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected operations (-want +got):\n%s", diff)
	}
	foreign := ipvsctl.Foreign(desired, result.Live, nil)
	if len(foreign) != 1 || foreign[0].String() != "tcp 203.0.113.1:80" {
		t.Errorf("foreign services = %v, want tcp 203.0.113.1:80", foreign)
	}
}

func TestIpvsadmSeesTheSameCountersAndTimeouts(t *testing.T) {
	h, ns := openKernel(t)
	key := ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("127.0.0.2"), Port: 8080}
	d := ipvsctl.Dest{
		Key:     ipvsctl.DestKey{Address: key.Address, Port: 8080},
		Forward: ipvsctl.Local,
		Weight:  1,
	}
	service := ipvsctl.Service{Key: key, Scheduler: "wrr", Dests: []ipvsctl.Dest{d}}
	reconcile(t, h, ipvsctl.Table{service}, nil)
	connect := serve(t, ns, "127.0.0.2:8080")
	for range 2 {
		connect()
	}
	testenv.Await(t, "ipvsadm and this handle to read the same counters", func() bool {
		live, err := h.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		s := live[0].Stats
		want := fmt.Sprintf("TCP 127.0.0.2:8080 %d %d %d %d %d",
			s.Conns, s.InPackets, s.OutPackets, s.InBytes, s.OutBytes)
		got := ipvsadm(t, ns, "", "-L", "-n", "--stats", "--exact")
		return s.Conns == 2 && slices.Contains(unalignedLines(got), want)
	})
	ipvsadm(t, ns, "", "--set", "900", "120", "300")
	asSet := ipvsctl.Timeouts{
		TCP:    900 * time.Second,
		TCPFin: 120 * time.Second,
		UDP:    300 * time.Second,
	}
	timeouts, err := h.Timeouts(t.Context())
	if err != nil || timeouts != asSet {
		t.Errorf("Timeouts = %+v, %v, want 900, 120 and 300 s", timeouts, err)
	}
}

// mobyService and mobyDest have the settings that moby/ipvs reads. It does not support persistence engines and tunnels.
type mobyService struct {
	Family, Protocol, Port uint16
	Address                string
	Mark, Flags, Timeout   uint32
	Netmask                uint32 // as moby reads it, in native byte order
	Scheduler              string
	Dests                  []mobyDest
}

type mobyDest struct {
	Address      string
	Port         uint16
	Weight       int
	Forward      uint32
	Upper, Lower uint32
}

// sortMoby sorts the services and their destinations in place.
func sortMoby(services []mobyService) {
	slices.SortFunc(services, func(a, b mobyService) int {
		return strings.Compare(fmt.Sprint(a), fmt.Sprint(b))
	})
	for _, s := range services {
		slices.SortFunc(s.Dests, func(a, b mobyDest) int {
			return cmp.Or(strings.Compare(a.Address, b.Address), cmp.Compare(a.Port, b.Port))
		})
	}
}

// readWithMoby returns the table of a namespace as moby/ipvs reads it.
func readWithMoby(t *testing.T, ns *testenv.Netns) []mobyService {
	t.Helper()
	witness, err := moby.New(fmt.Sprintf("/proc/self/fd/%d", ns.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer witness.Close()
	services, err := witness.GetServices()
	if err != nil {
		t.Fatal(err)
	}
	const hashed = 0x2 // the kernel's own flag
	var got []mobyService
	for _, s := range services {
		m := mobyService{
			Family:    s.AddressFamily,
			Protocol:  s.Protocol,
			Port:      s.Port,
			Mark:      s.FWMark,
			Flags:     s.Flags &^ hashed,
			Timeout:   s.Timeout,
			Netmask:   s.Netmask,
			Scheduler: s.SchedName,
		}
		if s.FWMark == 0 {
			m.Address = s.Address.String()
		}
		dests, err := witness.GetDestinations(s)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range dests {
			m.Dests = append(m.Dests, mobyDest{
				Address: d.Address.String(),
				Port:    d.Port,
				Weight:  d.Weight,
				Forward: d.ConnectionFlags,
				Upper:   d.UpperThreshold,
				Lower:   d.LowerThreshold,
			})
		}
		got = append(got, m)
	}
	return got
}

func TestMobyReadsWhatWeWrite(t *testing.T) {
	h, ns := openKernel(t)
	reconcile(t, h, ipvstest.Everything(), nil)
	got := readWithMoby(t, ns)
	const (
		inet, inet6     = 2, 10
		masq, local     = 0, 1
		tunnel, droute  = 2, 3
		persist, ops    = 0x1, 0x4
		sched1, sched2  = 0x8, 0x10
		host4, net24    = 0xffffffff, 0x00ffffff // little-endian
		host6, prefix64 = 128, 64
	)
	want := []mobyService{
		{
			Family:    inet,
			Protocol:  6,
			Address:   "192.0.2.1",
			Port:      80,
			Scheduler: "wrr",
			Netmask:   host4,
			Dests: []mobyDest{
				{Address: "198.51.100.1", Port: 80, Weight: 1, Forward: droute},
				{Address: "198.51.100.2", Port: 80, Weight: 0, Forward: tunnel},
				{Address: "198.51.100.3", Port: 8080, Weight: 65535, Forward: masq, Upper: 1000, Lower: 800},
				{Address: "127.0.0.1", Port: 80, Weight: 7, Forward: local},
			},
		},
		{
			Family:    inet,
			Protocol:  6,
			Address:   "192.0.2.1",
			Port:      443,
			Scheduler: "sh",
			Netmask:   net24,
			Timeout:   300,
			Flags:     persist | sched1 | sched2,
		},
		{
			Family:    inet,
			Protocol:  6,
			Address:   "192.0.2.2",
			Scheduler: "wlc",
			Netmask:   host4,
			Timeout:   3600,
			Flags:     persist,
			Dests:     []mobyDest{{Address: "198.51.100.1", Port: 0, Weight: 1, Forward: droute}},
		},
		{
			Family:    inet,
			Protocol:  17,
			Address:   "192.0.2.1",
			Port:      53,
			Scheduler: "rr",
			Netmask:   host4,
			Flags:     ops,
			Dests:     []mobyDest{{Address: "198.51.100.1", Port: 53, Weight: 3, Forward: masq}},
		},
		{
			Family:    inet,
			Protocol:  17,
			Address:   "192.0.2.1",
			Port:      5060,
			Scheduler: "rr",
			Netmask:   host4,
			Timeout:   60,
			Flags:     persist,
		},
		{
			Family:    inet,
			Protocol:  132,
			Address:   "192.0.2.1",
			Port:      3868,
			Scheduler: "lc",
			Netmask:   host4,
			Dests:     []mobyDest{{Address: "198.51.100.1", Port: 3868, Weight: 1, Forward: masq, Upper: 10}},
		},
		{
			Family:    inet6,
			Protocol:  6,
			Address:   "2001:db8::1",
			Port:      80,
			Scheduler: "mh",
			Netmask:   prefix64,
			Timeout:   30,
			Flags:     persist | sched2,
			Dests: []mobyDest{
				{Address: "2001:db8:1::1", Port: 80, Weight: 1, Forward: droute},
				{Address: "198.51.100.4", Port: 80, Weight: 1, Forward: tunnel},
				{Address: "2001:db8:1::2", Port: 80, Weight: 1, Forward: tunnel},
				{Address: "2001:db8:1::3", Port: 80, Weight: 1, Forward: tunnel},
			},
		},
		{
			Family:    inet,
			Mark:      7,
			Scheduler: "wlc",
			Netmask:   host4,
			Dests: []mobyDest{
				{Address: "198.51.100.1", Port: 0, Weight: 1, Forward: droute},
				{Address: "198.51.100.2", Port: 8443, Weight: 1, Forward: masq},
			},
		},
		{Family: inet6, Mark: 7, Scheduler: "sh", Netmask: host6, Timeout: 10, Flags: persist | sched1},
		{Family: inet, Mark: 1<<32 - 1, Scheduler: "nq", Netmask: host4, Flags: ops},
	}
	sortMoby(want)
	sortMoby(got)
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("moby reads something else (-want +got):\n%s", diff)
	}
}

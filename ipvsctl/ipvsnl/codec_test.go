package ipvsnl

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

var comparer = cmp.Options{cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty()}

func skipUnlessLittleEndian(t *testing.T) {
	t.Helper()
	littleEndian := binary.NativeEndian.Uint16([]byte{1, 0}) == 1
	if !littleEndian {
		t.Skip("the expected bytes are little-endian")
	}
}

// serviceWithoutDests returns an ordinary IPv4 service.
func serviceWithoutDests() ipvsctl.Service {
	const services, dests = 1, 0
	return ipvstest.Pools(services, dests)[0]
}

// TestRequestsByteForByte compares requests with those that a kernel has accepted on a little-endian machine.
func TestRequestsByteForByte(t *testing.T) {
	skipUnlessLittleEndian(t)
	service := ipvsctl.Service{
		Key:               ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: netip.MustParseAddr("192.0.2.1"), Port: 80},
		Scheduler:         "sh",
		Flags:             ipvsctl.SchedPort,
		Persistence:       5 * time.Minute,
		PersistencePrefix: 24,
		Engine:            "sip",
	}
	const (
		keyBytes = "0600010002000000" + // family AF_INET
			"0600020006000000" + // protocol 6
			"14000300c0000201000000000000000000000000" + // address
			"0600040000500000" // port, big-endian
		v6Key = "060001000a000000" + // family AF_INET6
			"0800050007000000" // mark 7
	)
	mark6 := ipvsctl.ServiceKey{FWMark: 7, Family: ipvsctl.IPv6}
	tunnelled := ipvsctl.Dest{
		Key:     ipvsctl.DestKey{Address: netip.MustParseAddr("2001:db8::2"), Port: 80},
		Forward: ipvsctl.TUN,
		Weight:  70000,
		Upper:   9,
		Lower:   3,
		Tunnel:  ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6080, Flags: ipvsctl.TunnelRemoteChecksum},
	}
	destKey := ipvsctl.DestKey{Address: netip.MustParseAddr("198.51.100.1"), Port: 80}
	tests := map[string]struct {
		op   ipvsctl.Op
		want string // the command, the header of the service, and attributes with length, type and value
	}{
		"add a service": {
			op: ipvsctl.Op{Kind: ipvsctl.AddService, Service: service},
			want: "01010000" + "5c000180" + keyBytes +
				"0700060073680000" + // scheduler "sh\0"
				"0c000700110000003d000000" + // flags persistent and the second, mask
				"080008002c010000" + // 300 s
				"08000900ffffff00" + // 255.255.255.0
				"08000b0073697000", // engine "sip\0"
		},
		"delete a firewall-mark service": {
			op:   ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: ipvsctl.Service{Key: mark6}},
			want: "03010000" + "14000180" + v6Key,
		},
		"update a service that is not persistent": {
			op: ipvsctl.Op{Kind: ipvsctl.UpdateService, Service: ipvsctl.Service{Key: mark6, Scheduler: "rr"}},
			want: "02010000" + "38000180" + v6Key +
				"0700060072720000" + // scheduler "rr\0"
				"0c000700000000003d000000" + // no flags, mask
				"0800080000000000" + // 0 s
				"0800090080000000", // prefix 128
		},
		"add a destination": {
			op: ipvsctl.Op{Kind: ipvsctl.AddDest, Service: service, Dest: tunnelled},
			want: "05010000" + "30000180" + keyBytes +
				"60000280" + // the header of the destination
				"1400010020010db8000000000000000000000002" + // address
				"0600020000500000" + "06000b000a000000" + // port, family
				"0800030002000000" + "0800040070110100" + // forwarding method, weight
				"0800050009000000" + "0800060003000000" + // thresholds
				"05000d0001000000" + "06000e0017c00000" + "06000f0002000000", // type, port and flags of the tunnel
		},
		"delete a destination": {
			op: ipvsctl.Op{Kind: ipvsctl.DeleteDest, Service: service, Dest: ipvsctl.Dest{Key: destKey}},
			want: "07010000" + "30000180" + keyBytes +
				"28000280" + // the header of the destination
				"14000100c6336401000000000000000000000000" + // address
				"0600020000500000" + "06000b0002000000", // port, family
		},
	}
	for name, c := range tests {
		var b buffer
		if err := b.op(&c.op); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := hex.EncodeToString(b); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestUnencodableOperationsAreRejected(t *testing.T) {
	service := ipvstest.Pools(1, 1)[0]
	tests := map[string]ipvsctl.Op{
		"rejected as invalid: unknown kind of operation 99":                                {Kind: 99, Service: service},
		"rejected as invalid: the service has neither an address nor a mark with a family": {Kind: ipvsctl.DeleteService},
		"rejected as invalid: the destination has no address": {
			Kind:    ipvsctl.DeleteDest,
			Service: service,
		},
		"rejected as invalid: forwarding method 4": {
			Kind:    ipvsctl.AddDest,
			Service: service,
			Dest: ipvsctl.Dest{
				Key:     service.Dests[0].Key,
				Forward: 4,
			},
		},
		"value out of range: persistence -1s": {
			Kind: ipvsctl.AddService,
			Service: ipvsctl.Service{
				Key:         service.Key,
				Persistence: -time.Second,
			},
		},
		"rejected as invalid: persistence prefix 33 is longer than 32": {
			Kind: ipvsctl.AddService,
			Service: ipvsctl.Service{
				Key:               service.Key,
				Persistence:       time.Second,
				PersistencePrefix: 33,
			},
		},
	}
	for want, op := range tests {
		b := buffer("before")
		if err := b.op(&op); err == nil || err.Error() != want {
			t.Errorf("%v = %v, want %s", op, err, want)
		}
		if string(b) != "before" {
			t.Errorf("%v appended %x", op, b[len("before"):])
		}
	}
}

// answerOf encodes a reply with a service and further attributes.
func answerOf(s ipvsctl.Service, more func(*buffer)) []byte {
	var b buffer
	b.header(cmdNewService)
	start := b.open(attrService)
	inner := buffer{}
	inner.service(&s, withSettings)
	b = append(b, inner[attrHeaderLength:]...)
	if more != nil {
		more(&b)
	}
	b.close(start)
	return b
}

func TestUnsupportedNetmaskIsIrregular(t *testing.T) {
	v4 := ipvsctl.Service{
		Key:         serviceWithoutDests().Key,
		Scheduler:   "rr",
		Persistence: time.Minute,
	}
	mark6 := ipvsctl.ServiceKey{FWMark: 1, Family: ipvsctl.IPv6}
	v6 := ipvsctl.Service{Key: mark6, Scheduler: "rr", Persistence: time.Minute}
	tests := map[string][]byte{
		"persistence netmask 0.255.255.255": answerOf(v4, func(b *buffer) { b.attr(svcNetmask, 0, 255, 255, 255) }),
		"persistence netmask 0.0.0.0":       answerOf(v4, func(b *buffer) { b.attr(svcNetmask, 0, 0, 0, 0) }),
		"persistence prefix 129":            answerOf(v6, func(b *buffer) { b.u32(svcNetmask, 129) }),
		"persistence of 0 s":                answerOf(v4, func(b *buffer) { b.u32(svcTimeout, 0) }),
		"":                                  answerOf(v4, func(b *buffer) { b.attr(svcNetmask, 255, 255, 254, 0) }),
	}
	for want, message := range tests {
		live, err := decodeService(message)
		if err != nil || live.Irregular != want {
			t.Errorf("Irregular = %q, %v, want %q", live.Irregular, err, want)
		}
	}
}

func TestTheKernelsOwnFlagsAreNotOurs(t *testing.T) {
	s := ipvsctl.Service{
		Key:       serviceWithoutDests().Key,
		Scheduler: "mh",
		Flags:     ipvsctl.SchedPort,
	}
	const kernelFlags, schedPort = 0xffffffc2, 0x10
	message := answerOf(s, func(b *buffer) {
		var flags [8]byte
		binary.NativeEndian.PutUint32(flags[:], kernelFlags|schedPort)
		b.attr(svcFlags, flags[:]...)
	})
	live, err := decodeService(message)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(s, live.Spec(), comparer); diff != "" {
		t.Errorf("unexpected service (-want +got):\n%s", diff)
	}
}

func TestStatsPreferTheWideCounters(t *testing.T) {
	u64 := func(n uint64) []byte { return binary.NativeEndian.AppendUint64(nil, n) }
	narrow := func(b *buffer) {
		start := b.open(svcStats)
		b.u32(statConns, 5)
		b.attr(statInBytes, u64(6)...)
		b.u32(statOutByteRate, 7)
		b.close(start)
	}
	wide := func(b *buffer) {
		start := b.open(svcStats64)
		b.attr(statConns, u64(1<<40)...)
		b.attr(11) // padding
		b.attr(statOutPackets, u64(9)...)
		b.close(start)
	}
	both := func(b *buffer) {
		wide(b)
		narrow(b)
	}
	s := serviceWithoutDests()
	tests := map[string]struct {
		message []byte
		want    ipvsctl.Stats
	}{
		"narrow only": {answerOf(s, narrow), ipvsctl.Stats{Conns: 5, InBytes: 6, OutBytesPerSec: 7}},
		"both":        {answerOf(s, both), ipvsctl.Stats{Conns: 1 << 40, OutPackets: 9}},
		"none":        {answerOf(s, nil), ipvsctl.Stats{}},
	}
	for name, c := range tests {
		live, err := decodeService(c.message)
		if err != nil || live.Stats != c.want {
			t.Errorf("%s: %+v, %v, want %+v", name, live.Stats, err, c.want)
		}
	}
}

func TestTruncatedAnswersAreRefused(t *testing.T) {
	ipv6Service := ipvstest.Everything()[6]
	whole := answerOf(ipv6Service, nil)
	dest := liveDestAnswer(ipv6Service.Dests[1])
	for n := range len(whole) {
		if s, err := decodeService(whole[:n]); err == nil {
			t.Errorf("the first %d of %d bytes decode to %v", n, len(whole), s.Key)
		}
	}
	for n := range len(dest) {
		if d, err := decodeDest(dest[:n], ipvsctl.IPv6); err == nil {
			t.Errorf("the first %d of %d bytes decode to %v", n, len(dest), d.Key)
		}
	}
	oneByteShort := whole[:len(whole)-1]
	if _, err := decodeService(oneByteShort); !errors.Is(err, errTruncated) {
		t.Errorf("decodeService = %v, want %v", err, errTruncated)
	}
}

func liveDestAnswer(d ipvsctl.Dest) []byte {
	var b buffer
	b.header(cmdNewDest)
	b.dest(&d, withSettings)
	return b
}

func TestMalformedAnswersNameTheAttribute(t *testing.T) {
	s := serviceWithoutDests()
	tests := map[string][]byte{
		"reading a service: attribute 7: 4 bytes instead of 8": answerOf(s, func(b *buffer) { b.u32(svcFlags, 1) }),
		"reading a service: attribute 1: 4 bytes instead of 2": answerOf(s, func(b *buffer) { b.u32(svcFamily, 2) }),
		"reading a service: unknown address family 5":          answerOf(s, func(b *buffer) { b.u16(svcFamily, 5) }),
		"reading a service: protocol 256 is above 255": answerOf(s, func(b *buffer) {
			b.u16(svcProtocol, 256)
		}),
		"reading a service: no address: 3 bytes for address family 2": answerOf(s, func(b *buffer) {
			b.attr(svcAddress, 1, 2, 3)
		}),
		"reading a statistic: attribute 1: 2 bytes instead of 4": answerOf(s, func(b *buffer) {
			start := b.open(svcStats)
			b.u16(statConns, 1)
			b.close(start)
		}),
		"reading a service: missing from the reply of the kernel": {1, 1, 0, 0},
		"reading a service: the reply of the kernel is truncated": {1, 1},
	}
	for want, message := range tests {
		if _, err := decodeService(message); err == nil || err.Error() != want {
			t.Errorf("decodeService = %v, want %s", err, want)
		}
	}
}

func TestUnknownAttributesAndMethodsAreKeptApart(t *testing.T) {
	s := serviceWithoutDests()
	const unknownAttribute = 200
	message := answerOf(s, func(b *buffer) { b.u32(unknownAttribute, 1) })
	live, err := decodeService(message)
	if err != nil || live.Key != s.Key {
		t.Errorf("a service with an attribute of a newer kernel: %v, %v", live.Key, err)
	}
	var b buffer
	b.header(cmdNewDest)
	start := b.open(attrDest)
	b.address(dstAddress, netip.MustParseAddr("198.51.100.1"))
	b.u32(dstForward, 4)
	b.close(start)
	// Kernels before 3.18 do not send a family. The destination then has the family of the service.
	d, err := decodeDest(b, ipvsctl.IPv4)
	if err != nil {
		t.Fatal(err)
	}
	if d.Key.Address.String() != "198.51.100.1" || !strings.HasSuffix(d.Forward.String(), "method 4") {
		t.Errorf("a destination with an unknown forwarding method: %v, %v", d.Key, d.Forward)
	}
}

func FuzzDecodeService(f *testing.F) {
	for _, s := range ipvstest.Everything() {
		f.Add(answerOf(s, nil))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		live, err := decodeService(message)
		if err != nil || live.Irregular != "" || live.Key.Address.Zone() != "" {
			return
		}
		// Encode the decoded service again: it must decode to the same.
		op := ipvsctl.Op{Kind: ipvsctl.AddService, Service: live.Service}
		var b buffer
		if err := b.op(&op); err != nil {
			if !errors.Is(err, ipvsctl.ErrRange) {
				t.Fatalf("encoding the decoded service: %v", err)
			}
			return
		}
		again, err := decodeService(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(live.Service, again.Service, comparer); diff != "" {
			t.Errorf("decoding the encoded service again (-first +second):\n%s", diff)
		}
	})
}

func FuzzDecodeDest(f *testing.F) {
	for _, s := range ipvstest.Everything() {
		for _, d := range s.Dests {
			f.Add(liveDestAnswer(d))
		}
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		live, err := decodeDest(message, ipvsctl.IPv4)
		if err != nil || live.Forward > ipvsctl.Local {
			return
		}
		again, err := decodeDest(liveDestAnswer(live.Dest), ipvsctl.IPv4)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(live.Dest, again.Dest, comparer); diff != "" {
			t.Errorf("decoding it again after encoding (-first +second):\n%s", diff)
		}
	})
}

func BenchmarkEncode(b *testing.B) {
	ops := ipvsctl.Plan(ipvstest.Pools(200, 4), nil, nil)
	b.ReportAllocs()
	for b.Loop() {
		requests := make(buffer, 0, 160*len(ops))
		for i := range ops {
			if err := requests.op(&ops[i]); err != nil {
				b.Fatal(err)
			}
		}
	}
	nanoseconds := float64(b.Elapsed().Nanoseconds())
	encoded := float64(b.N * len(ops))
	b.ReportMetric(nanoseconds/encoded, "ns/request")
}

func BenchmarkDecode(b *testing.B) {
	service := ipvstest.Everything()[0]
	message := answerOf(service, nil)
	dest := liveDestAnswer(service.Dests[2])
	b.Run("service", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := decodeService(message); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("destination", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := decodeDest(dest, ipvsctl.IPv4); err != nil {
				b.Fatal(err)
			}
		}
	})
}

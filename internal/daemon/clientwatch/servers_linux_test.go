package clientwatch

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// tracking returns a configuration with one tracker of a port on loopback.
func tracking(kind string, options healthcheck.Options, port uint16) (*config.Config, config.Tracker) {
	t := config.Tracker{
		Kind:    config.TrackCheck,
		Subject: "local",
		Address: netip.MustParseAddr("127.0.0.1"),
		Check:   &config.Check{Type: kind, Options: options, Port: port},
	}
	c := configtest.Pair("lvs1")
	c.VRRP[0].Track = []config.Tracker{t}
	return c, t
}

// 127.0.0.2 stands for the virtual address.
func TestUDPServerMustAnswerFromTheVirtualAddress(t *testing.T) {
	for bound, right := range map[string]bool{"0.0.0.0:0": false, "127.0.0.2:0": true} {
		conn, err := net.ListenPacket("udp4", bound)
		testenv.Must(t, err)
		defer conn.Close()
		go func() {
			for {
				_, from, err := conn.ReadFrom(make([]byte, 16))
				if err != nil {
					return
				}
				_, _ = conn.WriteTo([]byte("a"), from)
			}
		}()
		port := conn.LocalAddr().(*net.UDPAddr).Port
		vip := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), uint16(port))
		c, tracker := tracking("udp", `{"send_hex":"61","expect_hex":"61"}`, vip.Port())
		var s localServers
		var mistakes []Mistake
		var found []doctor.ClientPort
		testenv.Await(t, "a result for "+bound, func() bool {
			found = []doctor.ClientPort{{Target: tracker.Target(), Untested: vip}}
			mistakes = s.examine(t.Context(), c, found)
			return len(mistakes) > 0 || found[0].State == doctor.Open
		})
		open := found[0].State == doctor.Open
		flawless := len(mistakes) == 0
		if open != right || flawless != right {
			t.Errorf("on %s: %+v, with the mistakes %+v", bound, found[0], mistakes)
		}
	}
}

// 127.0.0.3 stands for the permanent address on the interface of the virtual one.
func TestUDPServerNeedNotReachLoopback(t *testing.T) {
	own := netip.MustParseAddr("127.0.0.3")
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2)})
	testenv.Must(t, err)
	defer conn.Close()
	go func() {
		for {
			_, from, err := conn.ReadFromUDPAddrPort(make([]byte, 16))
			if err != nil {
				return
			}
			if from.Addr() == own {
				_, _ = conn.WriteToUDPAddrPort([]byte("a"), from)
			}
		}
	}()
	vip := netip.MustParseAddrPort(conn.LocalAddr().String())
	c, tracker := tracking("udp", `{"send_hex":"61","expect_hex":"61"}`, vip.Port())
	testenv.Await(t, "an open client port", func() bool {
		found := []doctor.ClientPort{{Target: tracker.Target(), Untested: vip, Own: own}}
		var s localServers
		s.examine(t.Context(), c, found) // updates the state in found
		return found[0].State == doctor.Open
	})
}

func TestMisdirectedTrackerGetsTheSentenceOfCheck(t *testing.T) {
	c, tracker := tracking("tcp", "", 80)
	found := []doctor.ClientPort{{Target: tracker.Target(), Missed: netip.MustParseAddrPort("192.0.2.100:80")}}
	var s localServers
	got := s.examine(t.Context(), c, found)
	if len(got) != 1 {
		t.Fatalf("mistakes %+v, want one", got)
	}
	if !got[0].Misdirected || !strings.Contains(got[0].Text, "listens only on 192.0.2.100:80") {
		t.Errorf("mistakes %+v", got)
	}
}

func TestGapCountsAtItsSecondInspection(t *testing.T) {
	gaps := []doctor.Gap{{What: "no IPv6", Remedy: "listen"}}
	if got := confirmedGaps(nil, gaps); got != nil {
		t.Errorf("at the first inspection: %+v", got)
	}
	if got := confirmedGaps(gaps, gaps); len(got) != 1 || got[0].Text != "no IPv6 (remedy: listen)" {
		t.Errorf("at the second inspection: %+v", got)
	}
}

package firewall

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// traceReply returns what the firewall does with a segment from eth1 to eth0 whose connection it does not track.
func (s site) traceReply(server string) (trace PacketTrace) {
	s.Helper()
	var err error
	s.Do(s.T, func() {
		var session *nftrace.Session
		if session, err = nftrace.Start(); err != nil {
			return
		}
		sendErr := session.Send(0, nftrace.Packet{
			In:          "eth1",
			Out:         "eth0",
			Source:      netip.MustParseAddrPort(server),
			Destination: netip.MustParseAddrPort("192.0.2.50:40000"),
			Protocol:    rawip.TCP,
			Part:        nftrace.Later,
		})
		traces, stopErr := session.Stop()
		rules, readErr := ReadRules(s.Context())
		if err = errors.Join(sendErr, stopErr, readErr); err == nil {
			trace = rules.PacketTrace(traces[0])
		}
	})
	testenv.Must(s, err)
	return trace
}

func TestRemedyLetsOnlyTheRepliesOfRealServersPass(t *testing.T) {
	testenv.Long(t)
	starts := map[string]func(site){
		"ufw": func(s site) { s.run("ufw --force reset; ufw logging off; ufw --force enable") },
		"firewalld": func(s site) {
			s.run("mkdir /run/dbus; dbus-daemon --system --fork")
			s.run("firewall-offline-cmd --zone=internal --add-interface=eth1")
			s.Start(s.T, "firewalld", "firewalld --nofork --nopid --log-target console")
			testenv.Await(s, "firewalld", func() bool {
				_, err := s.Try("firewall-cmd --state")
				return err == nil
			})
		},
	}
	for program, start := range starts {
		t.Run(program, func(t *testing.T) {
			testenv.Program(t, "firewall", program)
			s := newSite(t, "/etc/"+program)
			inner := testenv.NewNetns(t)
			s.Connect(t, "eth1", inner)
			inner.Do(t, func() { testenv.Must(t, testenv.SetUp("eth1")) })
			s.Do(t, func() { testenv.Must(t, testenv.SetUp("eth1", "10.1.0.2/24")) })
			start(s)
			s.run("sysctl -w net.ipv4.ip_forward=1")
			for _, server := range []string{"10.1.0.11:8080", "10.1.0.11:8443"} { // a second remedy follows the first
				before := s.traceReply(server)
				if _, dropped := before.Dropped(); !dropped {
					t.Fatalf("the reply of %s is not dropped: %v", server, before.Steps)
				}
				from, port := netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddrPort(server).Port()
				command := before.Blocker.AcceptReplies(Replies{In: "eth1", Out: "eth0", From: from, Port: port}).String()
				t.Log(command)
				s.run(command)
				if after := s.traceReply(server); !after.Arrived() {
					t.Errorf("after %s, the reply takes the steps %v", command, after.Steps)
				}
			}
		})
	}
}

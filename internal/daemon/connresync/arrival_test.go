package connresync

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// traffic returns the table at a second.
type traffic func(second int) []ipvsctl.Connection

func entry(protocol ipvsctl.Protocol, port int, left time.Duration) ipvsctl.Connection {
	client := netip.AddrPortFrom(netip.MustParseAddr("198.51.100.7"), uint16(1+port))
	state := map[ipvsctl.Protocol]string{ipvsctl.TCP: "ESTABLISHED", ipvsctl.UDP: "UDP"}[protocol]
	return ipvsctl.Connection{Protocol: protocol, Client: client, State: state, Expires: left}
}

func TestSyncIsMissingOnlyIfLastingFlowsAreNotLearned(t *testing.T) {
	const udpTimeout = 5 * time.Minute
	one := func(c ipvsctl.Connection) traffic {
		return func(int) []ipvsctl.Connection { return []ipvsctl.Connection{c} }
	}
	long := entry(ipvsctl.TCP, 0, time.Minute)
	takenOver := long
	takenOver.Learned = true
	short := func(second int) (table []ipvsctl.Connection) {
		for i := range 100 {
			table = append(table, entry(ipvsctl.TCP, 1+second/10*100+i, time.Minute))
		}
		return table
	}
	oneDatagram := func(second int) []ipvsctl.Connection {
		return []ipvsctl.Connection{entry(ipvsctl.UDP, 0, udpTimeout-time.Duration(second)*time.Second)}
	}
	nothing := &peermsg.Connections{}
	tests := map[string]struct {
		traffic traffic
		theirs  *peermsg.Connections
		backup  bool
		want    bool
	}{
		"a long connection": {traffic: one(long), theirs: nothing, want: true},
		"among short ones": {
			traffic: func(second int) []ipvsctl.Connection { return append(short(second), long) },
			theirs:  nothing,
			want:    true,
		},
		"a UDP flow":              {traffic: one(entry(ipvsctl.UDP, 0, udpTimeout)), theirs: nothing, want: true},
		"they have only own ones": {traffic: one(long), theirs: &peermsg.Connections{Own: 3}, want: true},
		"it began there":          {traffic: one(takenOver), theirs: &peermsg.Connections{Own: 1}},
		"it arrives":              {traffic: one(long), theirs: &peermsg.Connections{Learned: 1}},
		"their count is partial":  {traffic: one(long), theirs: &peermsg.Connections{More: true}},
		"they send no count":      {traffic: one(long)},
		"this node is backup":     {traffic: one(long), theirs: nothing, backup: true},
		"idle":                    {traffic: func(int) []ipvsctl.Connection { return nil }, theirs: nothing},
		"short connections":       {traffic: short, theirs: nothing},
		"one datagram":            {traffic: oneDatagram, theirs: nothing},
	}
	for name, test := range tests {
		state := map[bool]vrrp.State{false: vrrp.Master, true: vrrp.Backup}[test.backup]
		v := viewOf(configtest.ConnectionSync("lvs1"), state)
		var census Census
		var arrival Arrival
		for second := 0; second < 200; second += 5 {
			v.Now = v.Now.Add(5 * time.Second)
			v.Peers = []peermsg.Peer{{Node: "lvs2", Connections: test.theirs, Last: v.Now}}
			census = census.Next(v.Now)
			for _, c := range test.traffic(second) {
				census.Add(c)
			}
			arrival = arrival.Advance(v, census.Lasting)
			if got, want := len(arrival.Missing) > 0, test.want && second >= 40; got != want {
				t.Errorf("%s: after %d s the sync is missing on %q", name, second, arrival.Missing)
				break
			}
		}
	}
}

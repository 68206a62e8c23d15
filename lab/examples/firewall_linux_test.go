package examples

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// rules translate the LAN to the virtual address, and forward only connections whose beginning they know.
const rules = `nft -f - <<END
table ip firewall {
	chain input {
		type filter hook input priority 0; policy drop;
		iifname { lo, eth2 } accept
		ip protocol 112 accept
		udp dport 9513 accept
	}
	chain forward {
		type filter hook forward priority 0; policy drop;
		ct state established accept
		iifname eth1 tcp flags & (syn|ack) == syn accept
	}
	chain out {
		type nat hook postrouting priority 100;
		ip saddr 10.0.0.0/24 oifname eth0 snat to 192.0.2.100
	}
}
END
sysctl -w net.ipv4.ip_forward=1`

const conntrackd = `cp /usr/share/doc/conntrackd/examples/sync/primary-backup.sh /etc/conntrackd/
chmod 755 /etc/conntrackd/primary-backup.sh
cat >/etc/conntrackd/conntrackd.conf <<END
Sync {
	Mode FTFW {
	}
	UDP {
		IPv4_address 198.51.100.%d
		IPv4_Destination_Address 198.51.100.%d
		Port 3780
		Interface eth2
	}
}
General {
	Systemd off
	LockFile /run/conntrackd.lock
	UNIX {
		Path /run/conntrackd.ctl
	}
}
END`

// TestFirewallExampleKeepsConnections hands a connection through NAT over and back, with conntrackd and its script.
func TestFirewallExampleKeepsConnections(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "conntrackd", "conntrackd")
	s := newSite(t)
	client := s.host("client").plug("eth0", "inside", "10.0.0.9/24")
	server := s.host("server").plug("eth0", "outside", "192.0.2.9/24")
	s.host("provider").plug("eth0", "outside", "192.0.2.1/24")
	client.run("ip route add default via 10.0.0.1")
	// own and peer are host numbers.
	startFirewall := func(name string, own, peer int) host {
		h := s.host(name)
		h.plug("eth0", "outside", fmt.Sprintf("192.0.2.%d/24", own))
		h.plug("eth1", "inside", fmt.Sprintf("10.0.0.%d/24", own))
		h.plug("eth2", "cable", fmt.Sprintf("198.51.100.%d/24", own))
		configureConntrackd := fmt.Sprintf(conntrackd, own, peer)
		h.run(rules + "\n" + configureConntrackd)
		h.Start("conntrackd")
		h.await("conntrackd -s", "")
		h.startExample("firewall-pair.toml")
		return h
	}
	master := startFirewall("fw1", 2, 3)
	backup := startFirewall("fw2", 3, 2)
	master.await("haldir status --check", "OK: fw1")

	listener := server.Listen(":7000")
	clientEnd, err := client.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", "192.0.2.9:7000")
	testenv.Must(t, err)
	defer clientEnd.Close()
	serverEnd, err := listener.Accept()
	testenv.Must(t, err)
	defer serverEnd.Close()
	go func() {
		ticker := time.NewTicker(2 * time.Millisecond)
		defer ticker.Stop()
		for {
			if _, err := serverEnd.Write([]byte{0}); err != nil {
				return
			}
			<-ticker.C
		}
	}()
	for _, command := range []string{"haldir failover", "haldir failback"} {
		backup.await("conntrackd -e | grep -o 'ESTABLISHED.*dport=7000'", "ESTABLISHED")
		master.run(command)
		backup.await("haldir status --check", "OK: "+backup.name)
		// The server has sent all the time, so a firewall that did not know the connection has reset it by now.
		deadline := time.Now().Add(testenv.Patience)
		testenv.Must(t, serverEnd.SetReadDeadline(deadline))
		_, err := clientEnd.Write([]byte{1})
		if err == nil {
			_, err = io.ReadFull(serverEnd, make([]byte, 1))
		}
		if err != nil {
			t.Fatalf("after %s: %v", command, err)
		}
		master, backup = backup, master
	}
}

package examples

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// cluster is two nodes with Patroni, and a client that also runs etcd.
type cluster struct {
	*site
	db1, db2, client host
	version          string // of PostgreSQL
}

// TestDatabaseExampleFollowsPatroni plays the life of a cluster while a client writes to the virtual address.
func TestDatabaseExampleFollowsPatroni(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	db1, db2 := c.db1, c.db2

	t.Log("a new cluster, whose leader is not the preferred node")
	db1.startExample("database-pair.toml")
	db2.startExample("database-pair.toml")
	patroni := c.startPatroni(db2, "192.0.2.3")
	db2.await("haldir status | head -n 1",
		"Not redundant: db2 serves, but http 127.0.0.1:8008/primary and tcp 127.0.0.1:5432 are down on db1. "+
			"Remedy: start or fix the service for port 8008 and the service for port 5432 on db1")
	stopWriting := c.startWriting()
	defer stopWriting()
	c.startPatroni(db1, "192.0.2.2")
	c.awaitRoles(db2, db1)
	out := db1.run("haldir check --director; haldir upgrade")
	if strings.Contains(out, "tracker http") {
		t.Errorf("haldir check warns of a healthy replica:\n%s", out)
	}
	tests := map[string]string{
		"failover":             "not the leader",
		"maintenance on":       "not the leader",
		"drill node --dry-run": "follows a leader",
	}
	for command, reason := range tests {
		out, err := db2.Try("haldir " + command)
		if err == nil || !strings.Contains(out, reason) {
			t.Errorf("haldir %s on the leader: %v\n%s", command, err, out)
		}
	}

	t.Log("a stalled API")
	patroni.Signal(syscall.SIGSTOP)
	db1.await("haldir status | head -n 1",
		"Not served: no node holds 192.0.2.100: db1 is not the leader, http 127.0.0.1:8008/primary is down on db2.")
	patroni.Signal(syscall.SIGCONT)
	c.awaitRoles(db2, db1)

	t.Log("a switchover")
	db2.await(`curl -sf -d '{"leader":"db2","candidate":"db1"}' http://192.0.2.3:8008/switchover`, "Successfully")
	c.awaitRoles(db1, db2)
	events := db2.run("haldir events")
	if !strings.Contains(events, "not the leader") {
		t.Errorf("the events do not name the demotion:\n%s", events)
	}

	t.Log("a partition, in which the client still reaches the old leader")
	const cut = "nft 'add table netdev cut; " +
		"add chain netdev cut in { type filter hook ingress device eth0 priority 0; }; " +
		"add rule netdev cut in ip saddr { %s } drop'"
	db1.run(fmt.Sprintf(cut, "192.0.2.3, 192.0.2.5"))
	db2.run(fmt.Sprintf(cut, "192.0.2.2"))
	c.awaitWriteTo(db2)
	db1.await("! ip address show eth0 | grep 192.0.2.100/", "")
	db1.run("nft delete table netdev cut")
	db2.run("nft delete table netdev cut")
	c.awaitRoles(db2, db1)

	t.Log("a crash")
	db2.LosePower()
	c.awaitWriteTo(db1)
	db1.await("haldir status | head -n 1", "Not redundant: db1 serves, but db2 has been silent")
}

func newCluster(t *testing.T) *cluster {
	testenv.Long(t)
	for _, program := range []string{"patroni", "etcd", "pg_createcluster", "curl", "nft"} {
		testenv.Program(t, "patroni", program)
	}
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 {
		t.Fatal("PostgreSQL is not installed")
	}
	folder := strings.TrimSuffix(servers[0], "/bin/postgres")
	s := newSite(t)
	c := &cluster{
		site:    s,
		version: filepath.Base(folder),
		client:  s.host("client").plug("eth0", "lan", "192.0.2.9/24"),
		db1:     s.host("db1").plug("eth0", "lan", "192.0.2.2/24"),
		db2:     s.host("db2").plug("eth0", "lan", "192.0.2.3/24"),
	}
	c.client.run("ip address add 192.0.2.5/24 dev eth0")
	c.client.Start("etcd --data-dir /var/lib/etcd " +
		"--listen-client-urls http://192.0.2.5:2379 --advertise-client-urls http://192.0.2.5:2379")
	return c
}

// startPatroni starts a member with the settings that Debian generates. Only the timers are shorter, and clients may
// log in. With the default timers, a demoted PostgreSQL may wait a minute for a client or a replica that it no longer
// reaches.
func (c *cluster) startPatroni(h host, address string) *testsite.Daemon {
	file := "/etc/patroni/" + c.version + "-test.yml"
	variables := fmt.Sprintf("file=%s address=%s version=%s", file, address, c.version)
	h.run(variables + `
		rm -rf /etc/postgresql/*
		install -d -o postgres -g postgres /var/lib/postgresql /var/log/postgresql /run/postgresql
		printf 'etcd3:\n  hosts: 192.0.2.5:2379\n' >/etc/patroni/dcs.yml
		pg_createconfig_patroni --port=5432 --hostip=$address --network=192.0.2.0/24 $version test
		sed -i 's/ttl: 30/ttl: 14/; s/loop_wait: 10/loop_wait: 2/; s/retry_timeout: 10/retry_timeout: 4/' $file
		sed -i 's/^#\( *- host .*\) md5/\1 trust/' $file
		sed -i 's/^\( *\)unix_socket_directories:.*/&\n\1authentication_timeout: 5s\n\1wal_sender_timeout: 10s/' $file
		grep -x "  listen: $address:8008" $file`)
	return h.Start("setpriv --reuid=postgres --regid=postgres --init-groups " +
		"env -C / HOME=/var/lib/postgresql LC_ALL=C.UTF-8 patroni " + file)
}

// writeCommand returns a command that writes to the virtual address, and prints the member that accepted the write.
func (c *cluster) writeCommand() string {
	return "PGCONNECT_TIMEOUT=2 timeout 5 /usr/lib/postgresql/" + c.version +
		"/bin/psql -XAtq -h 192.0.2.100 -U postgres" +
		` -c "create temporary table t(); select pg_read_file('/proc/sys/kernel/hostname')"`
}

func (c *cluster) awaitWriteTo(leader host) {
	c.Helper()
	c.client.await(c.writeCommand(), leader.name)
}

// awaitRoles waits until a leader takes writes, the replica follows it, and haldir finds no problem on either.
func (c *cluster) awaitRoles(leader, replica host) {
	c.Helper()
	c.awaitWriteTo(leader)
	leader.await(`su postgres -c "cd /; psql -XAtc 'select state from pg_stat_replication'"`, "streaming")
	for _, h := range []host{leader, replica} {
		verdict := fmt.Sprintf("OK: %s is the leader and serves; %s follows if it becomes the leader.",
			leader.name, replica.name)
		h.await("haldir status --check", verdict)
		h.await(`haldir status --json | grep -A 2 '"problems"' | tr -d ' \n'`, `"problems":[]`)
	}
}

// startWriting writes to the virtual address until the returned function is called. No write may reach a replica while
// there is a leader.
func (c *cluster) startWriting() (stop func()) {
	const someLeader = "curl -sf -m 1 http://192.0.2.2:8008/primary || curl -sf -m 1 http://192.0.2.3:8008/primary"
	var writer sync.WaitGroup
	done := make(chan struct{})
	ticker := time.NewTicker(150 * time.Millisecond)
	writes := 0
	writer.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
			}
			out, err := c.client.Try(c.writeCommand())
			if err == nil {
				writes++
			} else if strings.Contains(out, "read-only") {
				if leader, err := c.client.Try(someLeader); err == nil {
					c.Errorf("a write reached a replica: %s\nwhile there was a leader: %s", out, leader)
				}
			}
		}
	})
	return func() {
		close(done)
		writer.Wait()
		ticker.Stop()
		if writes == 0 {
			c.Error("no write succeeded")
		}
	}
}

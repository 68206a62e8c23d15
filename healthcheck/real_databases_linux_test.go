package healthcheck

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// runProgram runs a program that prepares or stops a server.
func runProgram(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(requireProgram(t, name), args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// lvs1 is an address of this host with a host name. MariaDB counts the aborted logins of each host name,
// and blocks a host with too many.
var lvs1 = netip.MustParseAddr("192.0.2.1")

// startMariaDB runs a server that blocks a host after three aborted logins. query runs SQL on it.
func startMariaDB(t *testing.T) (address netip.AddrPort, said *journal, query func(string) string) {
	requireProgram(t, "mariadbd")
	addOwnAddress(t, lvs1)
	address = netip.AddrPortFrom(lvs1, freePort(t).Port())
	folder := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	// These are the steps of mariadb-install-db, which needs the client programs.
	const install = `cd /usr/share/mysql; (printf '%s;\n' "create database mysql" "use mysql" "set @auth_root_socket=NULL"
		cat mysql_system_tables.sql mysql_system_tables_data.sql mysql_performance_tables.sql) |
		mariadbd --no-defaults --bootstrap --user=root --datadir="$1"`
	runProgram(t, "sh", "-c", install, "sh", folder)
	const startWithHosts = `mount --bind "$0" /etc/hosts && exec mariadbd "$@"`
	hosts := writeFile(t, "hosts", "127.0.0.1 localhost\n192.0.2.1 lvs1\n")
	said = serve(t, address, "unshare", "--mount", "--", "sh", "-c", startWithHosts, hosts,
		"--no-defaults", "--user=root", "--datadir="+folder, "--port="+portOf(address), "--socket="+folder+"/socket",
		"--max-connect-errors=3", "--innodb-buffer-pool-size=8M", "--performance-schema")
	query = func(text string) string {
		client := exec.Command("mariadb", "--no-defaults", "--user=root", "--socket="+folder+"/socket",
			"--skip-column-names", "--execute="+text)
		out, err := client.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	query("flush hosts") // forget the aborted connection that waited for the start
	return address, said, query
}

// TestMySQLAgainstMariaDB checks with the usual kinds of accounts, and without one.
func TestMySQLAgainstMariaDB(t *testing.T) {
	address, said, query := startMariaDB(t)
	check := func(reason Reason, detail string) {
		t.Helper()
		for range 10 {
			expect(t, MySQL{}, address, Pass, reason, detail)
		}
	}
	check(ReasonLogin, "error 1130: Host 'lvs1' is not allowed to connect")
	query("create user shop@'%' identified by 'secret'")
	check(ReasonLogin, "error 1045: Access denied for user 'haldir'@'lvs1'")
	query("create user haldir@'%' account lock")
	check(ReasonLogin, "error 4151: Access denied, this account is locked")
	query("alter user haldir@'%' account unlock")
	logged := said.during(t, "user 'marker'", func() {
		check(ReasonAnswered, "")
		for range 10 {
			expect(t, TCP{}, address, Pass, ReasonConnected, "")
		}
		expect(t, MySQL{User: "marker"}, address, Pass, ReasonLogin, "error 1045")
	})
	if logged != "" {
		t.Errorf("the server logs checks that pass:\n%s", logged)
	}
}

// The server sends its greeting after the timeout of the check.
func TestSlowMySQLServerDoesNotBlockThisHost(t *testing.T) {
	address, _, query := startMariaDB(t)
	query("create user shop@'%' identified by 'secret'")
	slow := serveTCP(t, func(client *net.TCPConn) {
		server, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Error(err)
			return
		}
		defer server.Close()
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		said := make([]byte, 1000)
		for {
			n, err := server.Read(said)
			if err != nil {
				return
			}
			<-time.After(300 * time.Millisecond)
			_, _ = client.Write(said[:n])
		}
	})
	for range 10 {
		got := probe(t, MySQL{}, slow, 100*time.Millisecond)
		wantResult(t, got, Fail, ReasonTimeout, "the greeting")
	}
	deadline := time.After(time.Minute)
	const countLogins = "select count(*) from information_schema.processlist where user != 'root'"
	for query(countLogins) != "0" {
		select {
		case <-deadline:
			t.Fatal("the logins never end")
		case <-time.After(10 * time.Millisecond):
		}
	}
	errors := query("select sum(sum_connect_errors) from performance_schema.host_cache")
	if errors != "0" {
		t.Errorf("the server counts %s logins that were broken off, want 0", errors)
	}
	expect(t, MySQL{}, address, Pass, ReasonLogin, "error 1045")
}

// With MySQL's connection control, the server refuses the first login at once, and each further one
// only after the timeout of the check.
func TestDelayedRefusalsMakeLoginsRare(t *testing.T) {
	logins := make(chan bool, 100)
	address := serveTCP(t, func(conn *net.TCPConn) {
		_, _ = io.WriteString(conn, mysqlGreeting)
		if _, err := conn.Read(make([]byte, 100)); err != nil {
			return
		}
		logins <- true
		if len(logins) > 1 {
			awaitClose(conn)
		}
		_, _ = io.WriteString(conn, "\x03\x00\x00\x02\xff\x15\x04") // error 1045
	})
	check, err := MySQL{}.checker()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for i, hours := range []int{0, 0, 0, 0, 1, 1, 1} {
		timeout := 300 * time.Millisecond
		detail := "delays refused logins"
		if i == 0 {
			timeout = patient
			detail = "error 1045"
		}
		ctx, cancel := timeoutContext(t, timeout)
		at := now.Add(time.Duration(hours) * time.Hour)
		got := check(ctx, at, Target{Address: address})
		wantResult(t, got, Pass, ReasonLogin, detail)
		cancel()
	}
	if n := len(logins); n != 3 {
		t.Errorf("%d logins in 7 checks, want the first, the second, and another an hour later", n)
	}
}

// startPostgres runs a server with few connections. All users except "trusted" need a password. query runs SQL
// on it.
func startPostgres(t *testing.T) (address netip.AddrPort, said *journal, query func(string) string) {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(found) == 0 {
		requireProgram(t, "postgres") // skips the test
	}
	folder := filepath.Join(t.TempDir(), "data")
	address = freePort(t)
	// PostgreSQL refuses to run as root.
	asPostgres := []string{"--reuid", "postgres", "--regid", "postgres", "--clear-groups", "--"}
	parent := filepath.Dir(folder)
	for _, dir := range []string{filepath.Dir(parent), parent} {
		if err := os.Chmod(dir, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	initdb := append(asPostgres, found[0]+"/initdb", "-D", folder,
		"--auth=scram-sha-256", "--pwfile=/etc/hostname", "--no-sync")
	runProgram(t, "setpriv", initdb...)
	access := "local all postgres trust\n" +
		"host all trusted all trust\n" +
		"host all limited 192.0.2.0/24 trust\n" +
		"host all postgres,haldir all scram-sha-256\n"
	if err := os.WriteFile(filepath.Join(folder, "pg_hba.conf"), []byte(access), 0o644); err != nil {
		t.Fatal(err)
	}
	server := append(asPostgres, found[0]+"/postgres", "-D", folder,
		"-h", "127.0.0.1", "-p", portOf(address), "-k", folder,
		"-c", "fsync=off", "-c", "max_connections=13")
	said = serve(t, address, "setpriv", server...)
	deadline := time.After(testenv.Patience)
	for {
		got := probe(t, PostgreSQL{}, address, patient)
		if got.Outcome == Pass {
			break
		}
		wantResult(t, got, Fail, ReasonUnexpected, "57P03: the database system is starting up")
		select {
		case <-deadline:
			t.Fatal("the server never starts up")
		case <-time.After(20 * time.Millisecond):
		}
	}
	query = func(text string) string {
		client := exec.Command("psql", "-h", folder, "-p", portOf(address), "-U", "postgres", "-Atc", text)
		out, err := client.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	return address, said, query
}

func TestPostgreSQLAgainstPostgreSQL(t *testing.T) {
	address, said, query := startPostgres(t)
	query("create user trusted")
	check := func(spec Spec, outcome Outcome, reason Reason, detail string) {
		t.Helper()
		expect(t, spec, address, outcome, reason, detail)
	}
	const refusal = "no pg_hba.conf entry"
	logged := said.during(t, refusal, func() {
		for range 10 {
			check(PostgreSQL{User: "postgres"}, Pass, ReasonAnswered, "the server asks for a password")
			check(PostgreSQL{}, Pass, ReasonAnswered, "the server asks for a password")
			check(PostgreSQL{User: "trusted", Database: "postgres"}, Pass, ReasonAnswered, "")
			check(TCP{}, Pass, ReasonConnected, "")
		}
		check(PostgreSQL{User: "limited"}, Pass, ReasonLogin, "error 28000: "+refusal)
	})
	if strings.Contains(logged, "\n") {
		t.Errorf("the server logs checks that pass:\n%s", logged)
	}
	check(PostgreSQL{User: "trusted"}, Pass, ReasonLogin, `error 3D000: database "trusted" does not exist`)
	// Use all connections except the three that are reserved for superusers.
	for range 10 {
		conn, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		const startup = "\x00\x00\x00\x28\x00\x03\x00\x00user\x00trusted\x00database\x00postgres\x00\x00"
		if _, err := io.WriteString(conn, startup); err != nil {
			t.Fatal(err)
		}
		readyForQuery := []byte("Z\x00\x00\x00\x05I")
		if _, err := readUntil(conn, contains(readyForQuery)); err != nil {
			t.Fatal(err)
		}
	}
	check(PostgreSQL{User: "trusted", Database: "postgres"},
		Fail, ReasonUnexpected, "error 53300: remaining connection slots are reserved")
}

// servePgBouncer starts a PgBouncer with the user "known", the database "app", a certificate, an HBA file that admits
// only TLS, and further settings.
func servePgBouncer(t *testing.T, settings string) netip.AddrPort {
	t.Helper()
	address := freePort(t)
	users := writeFile(t, "users", `"known" ""`+"\n")
	rules := writeFile(t, "hba", "hostssl all all 0.0.0.0/0 trust\n")
	folder := filepath.Dir(users)
	pair, _ := certificate(t, time.Now(), time.Now().Add(time.Hour), "db.example.org")
	writePair(t, folder, pair)
	cert := filepath.Join(folder, "cert.pem")
	key := filepath.Join(folder, "key.pem")
	text := fmt.Sprintf(`[databases]
app = host=127.0.0.1 port=1
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_file = %s
auth_hba_file = %s
client_tls_cert_file = %s
client_tls_key_file = %s
%s
`, portOf(address), users, rules, cert, key, settings)
	// PgBouncer refuses to run as root, so its user must be able to read the files.
	for _, name := range []string{filepath.Dir(folder), cert, key} {
		testenv.Must(t, os.Chmod(name, 0o755))
	}
	serve(t, address, "pgbouncer", "--user=nobody", writeFile(t, "pgbouncer.ini", text))
	return address
}

// PgBouncer refuses everything with the same error code.
func TestPostgreSQLAgainstPgBouncer(t *testing.T) {
	wantRefusal := func(address netip.AddrPort, spec PostgreSQL, text string) {
		t.Helper()
		got := probe(t, spec, address, 5*time.Second)
		wantResult(t, got, Pass, ReasonLogin, "error 08P01: "+text)
	}
	trusting := servePgBouncer(t, "auth_type = trust")
	wantRefusal(trusting, PostgreSQL{}, `"trust" authentication failed`)
	wantRefusal(trusting, PostgreSQL{User: "known", Database: "absent"}, "no such database")

	known := PostgreSQL{User: "known", Database: "app"}
	wantRefusal(servePgBouncer(t, "client_tls_sslmode = require"), known, "SSL required")
	wantRefusal(servePgBouncer(t, "auth_type = hba"), known, "") // the text depends on the version
}

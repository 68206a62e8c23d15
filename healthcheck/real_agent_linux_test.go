package healthcheck

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestAgentWordsAsHAProxyReadsThem compares the results of HAProxy and this checker for the same answers
// of an agent. Before each answer the server is up with its full weight.
func TestAgentWordsAsHAProxyReadsThem(t *testing.T) {
	requireProgram(t, "haproxy")
	words := []string{
		"up", "ready", "75%", "up 50%",
		"0%", "drain",
		"down", "down # a disk", "fail", "stopped", "stopped 40%", "maint",
	}
	for i, line := range words {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()                     // it waits for HAProxy
			var reply atomic.Pointer[string] // the line that the agent sends
			var calls atomic.Int64           // how often HAProxy has asked the agent
			first := "ready 100% up\n"
			reply.Store(&first)
			agent := listen(t, func(conn *net.TCPConn) {
				calls.Add(1)
				_, _ = io.WriteString(conn, *reply.Load())
				_ = conn.CloseWrite()
			})
			server := serveTCP(t, silent)
			proxy := freePort(t)
			socket := filepath.Join(t.TempDir(), "stats")
			config := fmt.Sprintf(`global
  stats socket %s mode 600 level admin
defaults
  timeout connect 1s
  timeout client 1s
  timeout server 1s
listen web
  mode tcp
  bind %s
  server one %s weight 100 check inter 100ms agent-check agent-addr %s agent-port %d agent-inter 50ms
`, socket, proxy, server, agent.Addr(), agent.Port())
			serve(t, proxy, "haproxy", "-db", "-f", writeFile(t, "haproxy.cfg", config))
			awaitCalls := func(want int64) {
				deadline := time.After(testenv.Patience)
				for calls.Load() < want {
					select {
					case <-deadline:
						t.Fatalf("HAProxy asked %d times, want %d", calls.Load(), want)
					case <-time.After(10 * time.Millisecond):
					}
				}
			}
			awaitCalls(2)
			whole := line + "\n"
			reply.Store(&whole)
			awaitCalls(calls.Load() + 4) // the first check may have read the previous line

			ours := judgeAgent(line)
			theirs := haproxyStats(t, socket)
			drains := strings.HasPrefix(theirs["status"], "DRAIN")
			serves := drains || theirs["status"] == "UP"
			passes := ours.Outcome == Pass
			if serves != passes {
				t.Errorf("%q: HAProxy has the server %s, this checker %+v", line, theirs["status"], ours)
			}
			if !serves {
				return
			}
			weight := theirs["weight"]
			if drains {
				weight = "0"
			}
			if got := fmt.Sprint(ours.Share.Of(100)); got != weight {
				t.Errorf("%q: HAProxy has weight %s, this checker %s", line, weight, got)
			}
		})
	}
}

// haproxyStats returns the statistics of the server "one", by the names of the columns.
func haproxyStats(t *testing.T, socket string) map[string]string {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "show stat\n"); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.TrimSpace(text)
	text = bytes.TrimPrefix(text, []byte("# ")) // the line with the names of the columns
	rows, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	const serverColumn = 1
	columns := rows[0]
	for _, row := range rows[1:] {
		if row[serverColumn] == "one" {
			got := map[string]string{}
			for i, name := range columns {
				got[name] = row[i]
			}
			return got
		}
	}
	t.Fatal("HAProxy has no such server")
	return nil
}

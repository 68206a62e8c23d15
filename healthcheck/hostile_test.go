package healthcheck

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// probe runs one check. It fails the test if the check takes much longer than timeout.
func probe(t testing.TB, spec Spec, address netip.AddrPort, timeout time.Duration) Result {
	t.Helper()
	check, err := spec.checker()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	begun := time.Now()
	result := check(ctx, begun, Target{Type: "test", Address: address, Timeout: timeout})
	if took := time.Since(begun); took > timeout+10*time.Second {
		t.Errorf("the check ended after %s, its timeout is %s", took, timeout)
	}
	return result
}

// wantResult compares the outcome, the reason and a part of the detail.
func wantResult(t *testing.T, got Result, outcome Outcome, reason Reason, detail string) {
	t.Helper()
	if got.Outcome != outcome || got.Reason != reason {
		t.Errorf("result = %+v, want outcome %d, reason %q", got, outcome, reason)
	}
	if !strings.Contains(got.Detail, detail) {
		t.Errorf("result = %+v, want a detail with %q", got, detail)
	}
	isControl := func(r rune) bool { return r < ' ' }
	if len(got.Detail) > 400 || strings.ContainsFunc(got.Detail, isControl) {
		t.Errorf("detail is too long or has control characters: %q", got.Detail)
	}
}

// expect runs one check and compares the result. If a check must time out after the first part of an answer, and a busy
// machine has not sent that part in time, it is repeated with more time.
func expect(t *testing.T, spec Spec, address netip.AddrPort, outcome Outcome, reason Reason, detail string) {
	t.Helper()
	timeout := timeoutFor(reason)
	got := probe(t, spec, address, timeout)
	for reason == ReasonTimeout && timeout < patient/4 {
		if strings.Contains(got.Detail, detail) {
			break
		}
		timeout *= 2
		got = probe(t, spec, address, timeout)
	}
	wantResult(t, got, outcome, reason, detail)
}

// A manner is the behaviour of a hostile server on a connection.
type manner func(conn *net.TCPConn)

// awaitClose keeps the connection open until the client closes it.
func awaitClose(conn *net.TCPConn) { _, _ = io.Copy(io.Discard, conn) }

func silent(conn *net.TCPConn) { awaitClose(conn) }

func halfClosed(conn *net.TCPConn) {
	_ = conn.CloseWrite()
	awaitClose(conn)
}

func resets(conn *net.TCPConn) {
	_, _ = conn.Read(make([]byte, 1))
	_ = conn.SetLinger(0)
	_ = conn.Close()
}

// says sends text, and then stays silent.
func says(text string) manner {
	return func(conn *net.TCPConn) {
		_, _ = io.WriteString(conn, text)
		awaitClose(conn)
	}
}

// saysThenCloses waits for the first bytes of the client, sends text, and closes the connection.
func saysThenCloses(text string) manner {
	return func(conn *net.TCPConn) {
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, text)
		_ = conn.CloseWrite()
		awaitClose(conn)
	}
}

// drips slowly sends text, one byte at a time.
func drips(text string) manner {
	return func(conn *net.TCPConn) {
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for i := range len(text) {
			if _, err := conn.Write([]byte{text[i]}); err != nil {
				return
			}
			<-ticker.C
		}
		awaitClose(conn)
	}
}

// floods sends head, and then body again and again.
func floods(head, body string) manner {
	return func(conn *net.TCPConn) {
		const minBlockSize = 32 << 10
		copies := minBlockSize/len(body) + 1
		block := bytes.Repeat([]byte(body), copies)
		_, err := io.WriteString(conn, head)
		for err == nil {
			_, err = conn.Write(block)
		}
	}
}

// serveTCP starts a server that handles connections in parallel, all in the given manner.
func serveTCP(t testing.TB, m manner) netip.AddrPort {
	t.Helper()
	return listen(t, func(conn *net.TCPConn) {
		go func() {
			defer conn.Close()
			m(conn)
		}()
	})
}

// Checks that must time out have the short timeout. All others have one that is long enough for a busy
// machine.
const (
	short   = 150 * time.Millisecond
	patient = testenv.Patience
)

// timeoutFor returns the timeout of a check that must end with reason. Use "" if the server sends
// forever, and ReasonNotRefused if it is silent.
func timeoutFor(reason Reason) time.Duration {
	switch reason {
	case "", ReasonNotRefused:
		return short
	case ReasonTimeout: // the server must have time to send its first part
		return 5 * short
	}
	return patient
}

// testHostileServers tests a checker against hostile TCP servers. The reasons must not depend on its protocol.
func testHostileServers(t *testing.T, spec Spec) {
	t.Helper()
	tests := []struct {
		name   string
		manner manner
		reason Reason
	}{
		{"silence", silent, ReasonTimeout},
		{"half-closed", halfClosed, ReasonClosed},
		{"drip", drips(strings.Repeat("\x00", 1000)), ""},
		{"flood", floods("", "\x00"), ""},
		{"flood of text", floods("", "a"), ""},
		{"flood of lines", floods("", "220-a\r\n"), ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			address := serveTCP(t, tt.manner)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got := probe(t, spec, address, timeoutFor(tt.reason))
			runtime.ReadMemStats(&after)
			// The total includes the allocations of the test's server.
			used := after.TotalAlloc - before.TotalAlloc
			if used > 8<<20 {
				t.Errorf("the check took %d bytes of memory", used)
			}
			wrongReason := tt.reason != "" && got.Reason != tt.reason
			if got.Outcome != Fail || wrongReason || got.Reason == ReasonError {
				t.Errorf("result = %+v, want a failure with reason %q", got, tt.reason)
			}
		})
	}
	t.Run("reset", func(t *testing.T) {
		got := probe(t, spec, serveTCP(t, resets), short)
		if got.Outcome != Fail || got.Reason == ReasonError {
			t.Errorf("result = %+v, want a failure", got)
		}
	})
	t.Run("refused", func(t *testing.T) {
		expect(t, spec, refusing(t), Fail, ReasonRefused, "")
	})
}

// refusing returns an address that refuses connections.
func refusing(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return netip.MustParseAddrPort(l.Addr().String())
}

func timeoutContext(t *testing.T, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(t.Context(), timeout)
}

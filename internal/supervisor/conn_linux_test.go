package supervisor

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// patience bounds every wait of a test.
const patience = testenv.Patience

func discardLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// receive returns the next message.
func receive(t *testing.T, l Link) Message {
	t.Helper()
	select {
	case m, ok := <-l.Receive():
		if !ok {
			t.Fatal("the link ended")
		}
		return m
	case <-time.After(patience):
		t.Fatal("no message came")
	}
	panic("unreachable")
}

// wantMessage receives the next message and compares it.
func wantMessage(t *testing.T, l Link, kind string, body any) {
	t.Helper()
	want, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	got := receive(t, l)
	if got.Kind != kind || !bytes.Equal(got.Body, want) {
		t.Fatalf("received %s with %d bytes (%.60s), want %s with %d bytes (%.60s)",
			got.Kind, len(got.Body), got.Body, kind, len(want), want)
	}
}

func send(t *testing.T, l Link, kind, key string, body any) {
	t.Helper()
	if err := l.Send(kind, key, body); err != nil {
		t.Fatal(err)
	}
}

// wire is a socket pair. Like in a supervisor, its ends stay open when a link on them is closed.
type wire struct{ a, b *os.File }

func newWire(t *testing.T) wire {
	t.Helper()
	a, b, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	w := wire{os.NewFile(uintptr(a), "a"), os.NewFile(uintptr(b), "b")}
	t.Cleanup(func() {
		_ = w.a.Close()
		_ = w.b.Close()
	})
	return w
}

// openConn starts a link on a duplicate of end, like a process that inherits it.
func openConn(t *testing.T, end *os.File) *Conn {
	t.Helper()
	fd, err := syscall.Dup(int(end.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	duplicate := os.NewFile(uintptr(fd), end.Name())
	c, err := NewConn(duplicate, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// forEachLink runs a test on both implementations of Link.
func forEachLink(t *testing.T, test func(t *testing.T, a, b Link)) {
	t.Run("pipe", func(t *testing.T) {
		a, b := Pipe()
		defer a.Close()
		defer b.Close()
		test(t, a, b)
	})
	t.Run("socket", func(t *testing.T) {
		w := newWire(t)
		test(t, openConn(t, w.a), openConn(t, w.b))
	})
}

func TestLinkCarriesMessagesOfAnySizeBothWays(t *testing.T) {
	sizes := []int{0, 1, 60 << 10, 64 << 10, 200 << 10}
	if !testenv.Abridged(t) {
		sizes = append(sizes, 8<<20)
	}
	forEachLink(t, func(t *testing.T, a, b Link) {
		for _, size := range sizes {
			text := strings.Repeat("x", size)
			send(t, a, "there", "", text)
			wantMessage(t, b, "there", text)
			send(t, b, "back", "", text)
			wantMessage(t, a, "back", text)
		}
	})
}

func TestLinkKeepsTheOrderOfMessages(t *testing.T) {
	forEachLink(t, func(t *testing.T, a, b Link) {
		const n = 500
		for i := range n {
			send(t, a, "n", fmt.Sprint(i), i)
		}
		for i := range n {
			wantMessage(t, b, "n", i)
		}
	})
}

func TestLinkSendNeverBlocksAndDropsOutdatedMessages(t *testing.T) {
	forEachLink(t, func(t *testing.T, a, b Link) {
		// The receiver stops reading once it has read ahead as much as it may.
		for i := range readAhead {
			send(t, a, "filler", fmt.Sprint(i), i)
		}
		big := strings.Repeat("x", 20<<10)
		const n = 300 // much more than the buffer of the socket
		for i := range n {
			send(t, a, "state", "", fmt.Sprintf("%d %s", i, big))
		}
		send(t, a, "last", "", nil)
		for i := range readAhead {
			wantMessage(t, b, "filler", i)
		}
		newest, count := -1, 0
		for {
			m := receive(t, b)
			if m.Kind == "last" {
				break
			}
			var text string
			if err := m.Decode(&text); err != nil {
				t.Fatal(err)
			}
			var i int
			_, err := fmt.Sscan(text, &i)
			if err != nil || i <= newest {
				t.Fatalf("state %d came after %d (%v)", i, newest, err)
			}
			newest = i
			count++
		}
		if newest != n-1 {
			t.Errorf("the last state that came is %d, want %d", newest, n-1)
		}
		if count > n/2 {
			t.Errorf("%d of %d states came: those out of date are not replaced", count, n)
		}
	})
}

func TestLinkIsForManySenders(t *testing.T) {
	forEachLink(t, func(t *testing.T, a, b Link) {
		const senders, each = 8, 50
		var all sync.WaitGroup
		for s := range senders {
			all.Go(func() {
				for i := range each {
					key := fmt.Sprint(s, "/", i)
					if err := a.Send("n", key, [2]int{s, i}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		next := make([]int, senders)
		for range senders * each {
			m := receive(t, b)
			var got [2]int
			if err := m.Decode(&got); err != nil {
				t.Fatal(err)
			}
			sender, number := got[0], got[1]
			if number != next[sender] {
				t.Fatalf("sender %d: message %d came, want %d", sender, number, next[sender])
			}
			next[sender]++
		}
		all.Wait()
	})
}

func TestLinkClose(t *testing.T) {
	forEachLink(t, func(t *testing.T, a, b Link) {
		for range 2 {
			if err := a.Close(); err != nil {
				t.Errorf("closing: %v", err)
			}
		}
		if err := a.Send("x", "", nil); !errors.Is(err, ErrClosed) {
			t.Errorf("sending on a closed link: %v, want %v", err, ErrClosed)
		}
	})
}

func TestLinkCloseDoesNotWaitForAPeerThatDoesNotRead(t *testing.T) {
	w := newWire(t) // nothing reads from w.b
	a := openConn(t, w.a)
	send(t, a, "big", "", strings.Repeat("x", 8<<20))
	closed := make(chan error)
	go func() { closed <- a.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			t.Errorf("closing: %v", err)
		}
	case <-time.After(patience):
		t.Fatal("closing waits for the peer")
	}
}

func TestLinkEndsWhenEveryHolderOfTheOtherEndIsGone(t *testing.T) {
	w := newWire(t)
	a := openConn(t, w.a)
	b := openConn(t, w.b)
	_ = b.Close()
	send(t, a, "x", "", "the supervisor still holds the end")
	_ = w.b.Close()
	select {
	case m, ok := <-a.Receive():
		if ok {
			t.Errorf("received %v, although no message was sent", m)
		}
	case <-time.After(patience):
		t.Fatal("the link does not end")
	}
}

func TestSuccessorOfADeadReaderGetsQueuedMessages(t *testing.T) {
	w := newWire(t)
	writer := openConn(t, w.a)
	reader := openConn(t, w.b)
	send(t, writer, "n", "1", 1)
	wantMessage(t, reader, "n", 1)
	_ = reader.Close() // the process died

	for i := range 3 {
		send(t, writer, "n", fmt.Sprint(i), 10+i)
	}
	big := strings.Repeat("x", 3<<20) // too large for the buffer of a socket, so it waits in the writer
	send(t, writer, "big", "", big)

	successor := openConn(t, w.b)
	for i := range 3 {
		wantMessage(t, successor, "n", 10+i)
	}
	wantMessage(t, successor, "big", big)
	send(t, successor, "back", "", 2)
	wantMessage(t, writer, "back", 2)
}

func TestSuccessorOfAReaderThatDiedInAMessageSkipsItsRest(t *testing.T) {
	w := newWire(t)
	writer := openConn(t, w.a)
	big := strings.Repeat("x", 2<<20)
	send(t, writer, "torn", "", big)
	// The reader gets one record and dies.
	record := make([]byte, recordSize)
	n, err := readRecord(w.b, record)
	if err != nil || n != recordSize {
		t.Fatalf("read %d bytes: %v", n, err)
	}
	send(t, writer, "whole", "", big)
	successor := openConn(t, w.b)
	wantMessage(t, successor, "whole", big)
}

func TestReaderOutlivesAWriterThatDiedInAMessage(t *testing.T) {
	w := newWire(t)
	reader := openConn(t, w.b)
	body := `"` + strings.Repeat("x", 200<<10) + `"`
	torn, err := json.Marshal(Message{Kind: "torn", Body: json.RawMessage(body)})
	if err != nil {
		t.Fatal(err)
	}
	beforeDeath := records(t, 1, torn)[:3]
	for _, r := range beforeDeath {
		if _, err := w.a.Write(r); err != nil {
			t.Fatal(err)
		}
	}
	successor := openConn(t, w.a)
	send(t, successor, "whole", "", "y")
	wantMessage(t, reader, "whole", "y")
}

func TestReaderSkipsInvalidRecords(t *testing.T) {
	w := newWire(t)
	reader := openConn(t, w.b)
	invalid := [][]byte{
		[]byte("x"),
		bytes.Repeat([]byte{0xff}, 100),
		records(t, 1, []byte("{no json"))[0],
		records(t, 2, nil)[0],
	}
	for _, r := range invalid {
		if _, err := w.a.Write(r); err != nil {
			t.Fatal(err)
		}
	}
	writer := openConn(t, w.a)
	send(t, writer, "fine", "", 1)
	wantMessage(t, reader, "fine", 1)
}

func TestDecodeNamesTheKind(t *testing.T) {
	var n int
	m := Message{Kind: "count", Body: json.RawMessage(`"many"`)}
	err := m.Decode(&n)
	if err == nil || !strings.Contains(err.Error(), `decoding a "count" message`) {
		t.Errorf("Decode = %v, want an error that names the kind", err)
	}
}

func TestNewConnRefusesFileThatIsNoSocket(t *testing.T) {
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewConn(f, discardLog())
	if err == nil {
		_ = c.Close()
		t.Error("a file was taken for a link")
	} else if !strings.Contains(err.Error(), os.DevNull) {
		t.Errorf("NewConn = %v, want an error that names the descriptor", err)
	}
}

// readRecord reads from an end without starting a link.
func readRecord(end *os.File, into []byte) (int, error) {
	timeout := syscall.NsecToTimeval(int64(patience))
	err := syscall.SetsockoptTimeval(int(end.Fd()), syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &timeout)
	if err != nil {
		return 0, err
	}
	return end.Read(into)
}

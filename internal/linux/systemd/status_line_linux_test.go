package systemd

import (
	"net"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestStatusLineNeverWaits(t *testing.T) {
	line := StatusLine{Socket: filepath.Join(t.TempDir(), "notify")}
	manager, err := net.ListenPacket("unixgram", line.Socket)
	testenv.Must(t, err)
	defer manager.Close()
	testenv.Must(t, manager.SetDeadline(time.Now().Add(testenv.Patience)))
	read := func() string {
		buffer := make([]byte, 4096)
		n, _, err := manager.ReadFrom(buffer)
		testenv.Must(t, err)
		return string(buffer[:n])
	}

	line.Show("reason\nSTOPPING=1")
	if got := read(); got != "STATUS=reason.STOPPING=1" {
		t.Errorf("got %q, want one line", got)
	}

	const moreThanAQueue = 1000
	for i := range moreThanAQueue {
		line.Show(strconv.Itoa(i))
	}
	line.Show("OK")
	for read() != "STATUS=OK" {
		line.Show("OK")
	}
	line.Show("")
	if got := read(); got != "STATUS=" {
		t.Errorf("got %q, want an empty status and no repetition", got)
	}
}

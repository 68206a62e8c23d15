package director

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain tunes the process for tests in fake time. Benchmarks keep the usual settings.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() != "" {
		m.Run()
		return
	}
	// The goroutines take turns, so a second processor would only spin. It can also crash the race detector
	// (golang/go#78156), which needs only one: it compares the order of accesses, not their times.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	if memory, err := os.MkdirTemp("/dev/shm", "haldir"); err == nil { // fsync costs nothing there
		defer os.RemoveAll(memory)
		_ = os.Setenv("TMPDIR", memory) // the name is valid
	}
	m.Run()
}

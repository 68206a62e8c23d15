package checkbench

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// endpointOf returns a port at the address of the i-th real server.
func endpointOf(i int, port uint16) netip.AddrPort { return netip.AddrPortFrom(addressOf(i), port) }

// letRun lets the programs under test run for a time.
func letRun(d time.Duration) { <-time.After(d) }

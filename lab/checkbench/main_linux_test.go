package checkbench

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func netipAddrPort(i int, port uint16) netip.AddrPort { return netip.AddrPortFrom(addressOf(i), port) }

// during waits for the duration of a measurement.
func during(d time.Duration) { <-time.After(d) }

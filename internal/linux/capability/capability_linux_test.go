package capability_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestConfinedProgramHasOnlyTheKeptCapabilities(t *testing.T) {
	testenv.Root(t)
	tests := map[string]func(*capability.Thread){
		"root":                     func(*capability.Thread) {},
		"root without CAP_SETPCAP": func(own *capability.Thread) { own.Effective &^= capability.Of(unix.CAP_SETPCAP) },
		"inheritable capabilities": func(own *capability.Thread) { own.Inheritable = capability.Of(unix.CAP_SETUID) },
	}
	keep := capability.Of(unix.CAP_NET_ADMIN, unix.CAP_NET_RAW)
	for name, prepare := range tests {
		var status []byte
		var err error
		osthread.Do(func() {
			var own capability.Thread
			if own, err = capability.Read(); err != nil {
				return
			}
			prepare(&own)
			if err = capability.Write(own); err != nil {
				return
			}
			if err = capability.Confine(keep); err != nil {
				return
			}
			status, err = exec.Command("cat", "/proc/self/status").Output()
		})
		testenv.Must(t, err)
		for _, want := range []string{fmt.Sprintf("CapPrm:\t%016x\n", keep), "NoNewPrivs:\t1\n"} {
			if !strings.Contains(string(status), want) {
				t.Errorf("%s: no %q in\n%s", name, want, status)
			}
		}
	}
}

package doctor

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// withSyncID returns a balancer whose kernel sends its connections with this sync ID. The configured one is 51.
func withSyncID(id uint8) hostMaker {
	return func(t *testing.T, mode string) *ward {
		w := balancer(t, mode)
		w.cfg = syncingConfig(t, mode)
		w.kernelDo(func(handle *ipvsnl.Handle) error {
			var errs []error
			for _, role := range []ipvsctl.SyncRole{ipvsctl.SyncMaster, ipvsctl.SyncBackup} {
				d := ipvsctl.SyncDaemon{Role: role, Interface: "eth0", ID: id}
				errs = append(errs, handle.StartSync(t.Context(), d))
				stop := func(h *ipvsnl.Handle) error { return h.StopSync(context.Background(), d) }
				t.Cleanup(func() { w.kernelDo(stop) })
			}
			return errors.Join(errs...)
		})
		for _, s := range ipvsctl.SyncSettings(w.cfg.Sync.Refresh, w.cfg.Sync.Retries, w.cfg.Sync.Queue) {
			w.sysctl("net/ipv4/vs/"+s.Name, s.Value)
		}
		return w
	}
}

// stateless returns a balancer with a stateless service.
func stateless(t *testing.T, mode string) *ward {
	w := balancer(t, mode)
	const keys = "scheduler = \"mh\"\nstateless = true\n"
	statelessText := strings.Replace(configText(mode), "forward =", keys+"forward =", 1)
	w.cfg = loadConfig(t, "d1", statelessText)
	w.sysctl("net/ipv4/vs/sloppy_tcp", "1")
	w.sysctl("net/ipv4/vs/schedule_icmp", "1")
	return w
}

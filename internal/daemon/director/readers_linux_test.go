package director

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The group of the configuration owns the socket of the API, and can only read there. A reload can change it.
func TestGroupReadsTheStatus(t *testing.T) {
	testenv.Root(t)
	synctest.Test(t, func(t *testing.T) {
		configWithGroup := func(group string) *config.Config {
			c := configtest.Pair("lvs1")
			c.API.Group = group
			return c
		}
		bubbled := line{newLines(), netip.MustParseAddr("192.0.2.1")}
		n := startAlone(t, func(n *testNode) {
			n.config = configWithGroup("nogroup")
			n.listen = func(path string) (net.Listener, error) {
				socket, err := api.Listen(path)
				if err != nil {
					return nil, err
				}
				t.Cleanup(func() { _ = socket.Close() })
				return bubbled.Listen() // works in a bubble
			}
		})
		defer n.end()
		settle(time.Second)
		reader := api.NewPartner("lvs1", "", func(ctx context.Context) (net.Conn, error) {
			return bubbled.Dial(ctx, "", bubbled.own)
		})
		wantAccess := func(group string, mode fs.FileMode) {
			t.Helper()
			want := fmt.Sprint(os.Getegid())
			if found, err := user.LookupGroup(group); err == nil {
				want = found.Gid
			}
			info, err := os.Stat(filepath.Join(n.runDir, api.SocketName))
			if err != nil {
				t.Fatal(err)
			}
			stat := info.Sys().(*syscall.Stat_t)
			got := fmt.Sprint(stat.Gid)
			if got != want || info.Mode().Perm() != mode {
				t.Errorf("group %q: the socket has group %s and mode %v, want %s and %v",
					group, got, info.Mode(), want, mode)
			}
			if status, err := reader.Status(t.Context()); err != nil || status.Node != "lvs1" {
				t.Errorf("group %q: reading the status of %q: %v", group, status.Node, err)
			}
			_, err = reader.Failback(t.Context(), api.FailbackRequest{})
			if !errors.Is(err, fs.ErrPermission) {
				t.Errorf("group %q: an order: %v, want it refused", group, err)
			}
		}
		wantAccess("nogroup", 0o660)
		n.reload(configWithGroup("daemon"))
		wantAccess("daemon", 0o660)
		n.reload(configWithGroup(""))
		wantAccess("", 0o600) // its members may still be connected
	})
}

package setup

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const withScript = `
[[vrrp]]
name = "web"
interface = "lo"
router_id = 100
priority = { web1 = 150, web2 = 100 }
addresses = ["192.0.2.100/24"]
notify.any = { url = "https://example.org/planted" }

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "dr"
check = { type = "exec", command = ["/bin/true", "planted"] }
real = [{ address = "192.0.2.11" }]
`

func welcomeFor(realServer bool) api.Welcome {
	files := []config.Text{{Name: "haldir.toml", Text: withScript}, {Name: "planted.toml"}}
	return api.Welcome{From: "web1", RealServer: realServer, Files: files, Key: secret.NewKey()}
}

func TestTokenDecidesTheRole(t *testing.T) {
	here := source.File{Path: filepath.Join(t.TempDir(), "haldir.toml"), Node: "web2"}
	for _, realServer := range []bool{true, false} {
		_, err := Accept(here, secret.NewToken(realServer), welcomeFor(!realServer), nil)
		if err == nil || !strings.Contains(err.Error(), "posing") {
			t.Errorf("with a token for real servers %v, the other answer gets %v", realServer, err)
		}
	}
}

func TestRealServerOnlyTakesVIPsAndServices(t *testing.T) {
	here := source.File{Path: filepath.Join(t.TempDir(), "haldir.toml"), Node: "rs1"}
	noneMissing := func(*config.Config) []netip.Addr { return nil }
	joined, err := Accept(here, secret.NewToken(true), welcomeFor(true), noneMissing)
	testenv.Must(t, err)
	testenv.Must(t, joined.Write())
	files, err := os.ReadDir(here.Folder())
	testenv.Must(t, err)
	if text := read(here.Path); len(files) != 1 || strings.Contains(text, "planted") || !strings.Contains(text, ":80") {
		t.Errorf("it wrote %v, with\n%s", files, text)
	}
}

func TestJoinListsTheServerInItsOwnConfig(t *testing.T) {
	here := source.File{Path: filepath.Join(t.TempDir(), "haldir.toml"), Node: "rs3"}
	welcome := welcomeFor(true)
	welcome.Files[0].Text = strings.NewReplacer(`"dr"`, `"nat"`, ".11", ".11:8080").Replace(withScript)
	joined, err := Accept(here, secret.NewToken(true), welcome, func(*config.Config) []netip.Addr {
		return []netip.Addr{netip.MustParseAddr("192.0.2.13"), netip.MustParseAddr("2001:db8::13")}
	})
	testenv.Must(t, err)
	testenv.Must(t, joined.Write())
	written, err := here.Load()
	testenv.Must(t, err)
	got := slicesx.Map(written.Services[0].Real, config.Real.String)
	if want := []string{"192.0.2.11:8080", "192.0.2.13:8080"}; !slices.Equal(got, want) {
		t.Errorf("the pool is %v, want %v", got, want)
	}
}

func TestKeptKeyBecomesPrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haldir.toml")
	key := secret.NewKey()
	write(t, KeyPath(path), key)
	testenv.Must(t, install([]config.Text{{Name: KeyPath(path), Text: key}, {Name: path}}))
	_, err := secret.ReadKeys(filepath.Dir(path))
	testenv.Must(t, err)
}

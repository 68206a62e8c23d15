package ipvsbench

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// contender is a running daemon.
type contender struct {
	*testenv.Process
	config string                   // path of its configuration
	text   func(special int) string // the configuration with a special weight
	socket string                   // of the API; empty for keepalived
}

func startHaldir(b *testing.B, ns *testenv.Netns, size bulk) contender {
	return startHaldirWith(b, ns, func(special int) string { return size.haldirConfig(special, "always") })
}

func startHaldirWith(b *testing.B, ns *testenv.Netns, text func(special int) string) contender {
	b.Helper()
	binary := os.Getenv("HALDIR_BINARY")
	if binary == "" {
		b.Fatal("HALDIR_BINARY is not set: make bench-ipvs sets it")
	}
	dir := b.TempDir()
	c := contender{
		config: filepath.Join(dir, "haldir.toml"),
		text:   text,
		socket: filepath.Join(dir, "run", api.SocketName),
	}
	if err := os.WriteFile(c.config, []byte(text(10)), 0o600); err != nil {
		b.Fatal(err)
	}
	c.Process = ns.Start(b, binary, "run", "-c", c.config, "--node", "lvs1",
		"--run-dir", filepath.Join(dir, "run"), "--state-dir", filepath.Join(dir, "state"))
	return c
}

func startKeepalived(b *testing.B, ns *testenv.Netns, size bulk) contender {
	b.Helper()
	program, err := exec.LookPath("keepalived")
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	c := contender{config: filepath.Join(dir, "keepalived.conf"), text: size.keepalivedConfig}
	if err := os.WriteFile(c.config, []byte(size.keepalivedConfig(10)), 0o600); err != nil {
		b.Fatal(err)
	}
	args := testenv.KeepalivedArguments(testenv.KeepalivedChecker, c.config)
	c.Process = ns.Start(b, append([]string{program}, args...)...)
	return c
}

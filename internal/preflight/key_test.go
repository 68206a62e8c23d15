package preflight

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestKeyIsMissedOnlyForSignedAdverts(t *testing.T) {
	folder := t.TempDir()
	cfg := configtest.Pair("lvs1")
	cfg.Files = []string{"haldir.toml"}
	if got := LacksKey(cfg, folder); len(got) > 0 {
		t.Errorf("without hmac: %v", got)
	}

	cfg.VRRP[0].HMAC = "enforce"
	got := LacksKey(cfg, folder)
	if len(got) != 1 || !strings.Contains(got[0].Message, "copy it from another node") {
		t.Errorf("without a key: %v, want the advice to copy it", got)
	}

	key := "1 " + strings.Repeat("0123456789abcdef", 4) + "\n"
	path := filepath.Join(folder, secret.PairKey)
	testenv.Must(t, os.WriteFile(path, []byte(key), 0o600))
	if got := LacksKey(cfg, folder); len(got) > 0 {
		t.Errorf("with a key: %v", got)
	}
}

func TestKeyWithoutSignedAdverts(t *testing.T) {
	folder := t.TempDir()
	cfg := configtest.Pair("lvs1")
	cfg.Files = []string{"haldir.toml"}
	path := filepath.Join(folder, secret.PairKey)
	if got := MissingKey(cfg, folder); got != path {
		t.Errorf("without a key, MissingKey = %q, want %s", got, path)
	}

	testenv.Must(t, os.WriteFile(path, []byte(secret.NewKey()), 0o600))
	if missing, warnings := MissingKey(cfg, folder), LacksKey(cfg, folder); missing != "" || len(warnings) > 0 {
		t.Errorf("with a good key, got %q and %v", missing, warnings)
	}
	testenv.Must(t, os.Chmod(path, 0o644))
	if got := LacksKey(cfg, folder); len(got) != 1 {
		t.Errorf("with a key that everyone can read, got %v, want a warning", got)
	}
}

func TestEncryptedKeyIsNotMissing(t *testing.T) {
	folder := t.TempDir()
	testenv.Must(t, os.WriteFile(filepath.Join(folder, secret.PairKey+".cred"), nil, 0o600))
	if got := MissingKey(configtest.Pair("lvs1"), folder); got != "" {
		t.Errorf("MissingKey = %q, want none", got)
	}
}

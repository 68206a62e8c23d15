package load

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/vrrp"
)

// The warnings of package vrrp must also appear when the configuration is loaded.
func TestWarningsOfTheProtocol(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haldir.toml")
	text := minimal + "version = 2\nauthentication = \"s3cret\"\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Files(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range c.Warnings {
		got = append(got, w.Message)
	}
	router := vrrp.RouterConfig{Version: 2, Authentication: "s3cret"}
	if want := router.Warnings(); !slices.Equal(got, want) {
		t.Errorf("warnings %q, want %q", got, want)
	}
}

package healthcheck

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
)

func TestFile(t *testing.T) {
	folder := t.TempDir()
	address := netip.MustParseAddrPort("192.0.2.11:80")
	path := filepath.Join(folder, "drain-{address}-{port}")
	expect(t, File{Path: path}, address, Pass, ReasonAbsent, "drain-192.0.2.11-80")
	expect(t, File{Path: path, UpWhen: "present"}, address, Fail, ReasonAbsent, "drain-192.0.2.11-80")
	if err := os.WriteFile(filepath.Join(folder, "drain-192.0.2.11-80"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, File{Path: path}, address, Fail, ReasonPresent, "drain-192.0.2.11-80")
	expect(t, File{Path: path, UpWhen: "present"}, address, Pass, ReasonPresent, "")
	expect(t, File{Path: "/dev/null/x"}, address, Inconclusive, ReasonCannot, "not a directory")
	invalid := []File{
		{},
		{Path: "a"},
		{Path: "/a\x00b"},
		{Path: "/a", UpWhen: "there"},
	}
	for _, spec := range invalid {
		if _, err := spec.checker(); err == nil {
			t.Errorf("%+v is accepted", spec)
		}
	}
}

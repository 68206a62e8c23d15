package load

import (
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestVirtualMACIsOffUnlessAskedFor(t *testing.T) {
	text, err := os.ReadFile("testdata/good/groups.toml")
	if err != nil {
		t.Fatal(err)
	}
	off := load(t, "testdata/good/groups.toml", testHost())
	withVMAC := strings.Replace(string(text), "router_id", "vmac = true\nrouter_id", 1)
	on := loadText(t, withVMAC, testHost())
	if off.VRRP[0].VMAC || !on.VRRP[0].VMAC {
		t.Errorf("VMAC = %v without the key, %v with it", off.VRRP[0].VMAC, on.VRRP[0].VMAC)
	}
	for _, r := range on.Routers() {
		hasKey := config.Block(r.Name) == on.VRRP[0].Name
		if r.VMAC != hasKey {
			t.Errorf("router %s: VMAC = %v", r.Name, r.VMAC)
		}
	}
	if off.Digest() == on.Digest() {
		t.Error("vmac does not change the digest")
	}
}

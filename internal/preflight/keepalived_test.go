package preflight

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestStoppedKeepalivedWithOurVIPIsAWarning(t *testing.T) {
	cfg := configtest.Pair("lvs1")
	cfg.Files = []string{"haldir.toml"}
	with := func(address string) string {
		return "vrrp_instance A {\n virtual_ipaddress {\n" + address + "\n}\n}\n"
	}
	tests := map[string]struct {
		conf           string
		enabled, warns bool
	}{
		"our VIP":             {with(cfg.VIPs()[0].String()), true, true},
		"masked or running":   {with(cfg.VIPs()[0].String()), false, false},
		"another VIP":         {with("192.0.2.77"), true, false},
		"no config":           {"", true, false},
		"a VIP we can't read": {with("${_ENV VIP}"), true, true},
	}
	for name, tt := range tests {
		root := fstest.MapFS{}
		if tt.conf != "" {
			root["etc/keepalived/keepalived.conf"] = &fstest.MapFile{Data: []byte(tt.conf)}
		}
		got := checkKeepalived(cfg, root, func(string) bool { return tt.enabled })
		warns := len(got) == 1 && strings.Contains(got[0].Message, MaskKeepalived)
		if warns != tt.warns || len(got) > 1 {
			t.Errorf("%s: got %v, want a warning: %v", name, got, tt.warns)
		}
	}
}

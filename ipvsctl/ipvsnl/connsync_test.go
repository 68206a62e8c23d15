package ipvsnl

import (
	"encoding/hex"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// TestDaemonsByteForByte compares requests with those that a kernel has accepted on a little-endian machine. Unlike all
// other ports, this one is in host byte order.
func TestDaemonsByteForByte(t *testing.T) {
	skipUnlessLittleEndian(t)
	master := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: "eth1", ID: 51}
	tests := map[string]struct {
		cmd  uint8
		d    ipvsctl.SyncDaemon
		full bool
		want string
	}{
		"start with the defaults": {
			cmd:  cmdNewDaemon,
			d:    master,
			full: true,
			want: "09010000" + "38000380" +
				"0800010001000000" + "090002006574683100000000" + "0800030033000000" + // role, interface, ID
				"08000500e0000051" + "0600070090220000" + "0500080001000000", // group, port, TTL
		},
		"start with everything": {
			cmd: cmdNewDaemon,
			d: ipvsctl.SyncDaemon{
				Role:      ipvsctl.SyncBackup,
				Interface: "eth1",
				ID:        2,
				Group:     netip.MustParseAddr("ff02::81"),
				Port:      9000,
				TTL:       7,
				MaxLen:    1000,
			},
			full: true,
			want: "09010000" + "4c000380" +
				"0800010002000000" + "090002006574683100000000" + "0800030002000000" + // role, interface, ID
				"06000400e8030000" + // maximum length
				"14000600ff020000000000000000000000000081" + // group
				"0600070028230000" + "0500080007000000", // port, TTL
		},
		"stop": {
			cmd:  cmdDelDaemon,
			d:    master,
			full: false,
			want: "0a010000" + "0c000380" + "0800010001000000",
		},
	}
	for name, c := range tests {
		var b buffer
		if err := b.daemon(c.cmd, c.d, c.full); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := hex.EncodeToString(b); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestADaemonWithoutAnInterfaceIsRefused(t *testing.T) {
	for _, ifname := range []string{"", "sixteen-bytes-xx"} {
		var b buffer
		d := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: ifname}
		err := b.daemon(cmdNewDaemon, d, withSettings)
		if !errors.Is(err, ipvsctl.ErrInvalid) || len(b) != 0 {
			t.Errorf("encoding a daemon on %q = %v with %d bytes, want %v and none", ifname, err, len(b), ipvsctl.ErrInvalid)
		}
	}
}

func TestDaemonsOutOfRangeAreNotTruncated(t *testing.T) {
	var b buffer
	b.header(cmdNewDaemon)
	start := b.open(attrDaemon)
	b.u32(daemonID, 256)
	b.close(start)
	_, err := decodeDaemon(b)
	if err == nil || !strings.Contains(err.Error(), "256 is above 255") {
		t.Errorf("decoding id 256 = %v, want an error", err)
	}
}

// FuzzDecodeDaemon: every input yields a daemon or an error, and an encoded daemon decodes to the same one.
func FuzzDecodeDaemon(f *testing.F) {
	seeds := []ipvsctl.SyncDaemon{
		{Role: ipvsctl.SyncMaster, Interface: "eth1", ID: 51},
		{Role: ipvsctl.SyncBackup, Interface: "e", Group: netip.MustParseAddr("ff02::81"), Port: 1, TTL: 255, MaxLen: 65507},
	}
	for _, d := range seeds {
		var b buffer
		if err := b.daemon(cmdNewDaemon, d, withSettings); err != nil {
			f.Fatal(err)
		}
		f.Add([]byte(b))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		d, err := decodeDaemon(message)
		if err != nil {
			return
		}
		if d.Group.Is4In6() || strings.ContainsRune(d.Interface, 0) {
			return
		}
		var b buffer
		if err := b.daemon(cmdNewDaemon, d, withSettings); err != nil {
			return
		}
		again, err := decodeDaemon(b)
		if err != nil || again != d.Canonical() {
			t.Errorf("%+v became %+v, %v", d, again, err)
		}
	})
}

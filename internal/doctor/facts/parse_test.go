package facts

import (
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

var equateNetip = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})

// As a little-endian kernel writes it.
const tcpTable = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 0B0200C0:01BB 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 2 1 0 100 0 0 10 0
   2: 0B0200C0:0050 4D0200C0:C350 01 00000000:00000000 00:00000000 00000000     0        0 3 1 0 100 0 0 10 0
`

const udp6Table = `  sl  local_address                         remote_address                        st tx_queue
   0: B80D0120000000000000000001000000:0035 00000000000000000000000000000000:0000 07 00000000:00000000
   1: 00000000000000000000000000000000:0035 00000000000000000000000000000000:0000 07 00000000:00000000
`

func TestParseSockets(t *testing.T) {
	tests := []struct {
		name, protocol, table string
		want                  []socket
	}{
		{
			name:     "tcp",
			protocol: "tcp",
			table:    tcpTable,
			want: []socket{
				{at: netip.MustParseAddrPort("0.0.0.0:80"), inode: "1"},
				{at: netip.MustParseAddrPort("192.0.2.11:443"), inode: "2"},
			},
		},
		{
			name:     "udp over IPv6",
			protocol: "udp",
			table:    udp6Table,
			want: []socket{
				{at: netip.MustParseAddrPort("[2001:db8::1]:53"), inode: ""},
				{at: netip.MustParseAddrPort("[::]:53"), inode: ""},
			},
		},
		{
			name:     "headings alone",
			protocol: "tcp",
			table:    "  sl  local_address\n",
			want:     nil,
		},
		{
			name:     "nothing",
			protocol: "tcp",
			want:     nil,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := parseSockets(tt.protocol, tt.table)
			if err != nil {
				t.Fatal(err)
			}
			d := cmp.Diff(tt.want, got, equateNetip, cmp.AllowUnexported(socket{}))
			if d != "" {
				t.Errorf("sockets (-want +got):\n%s", d)
			}
		})
	}
}

func TestParseSocketsRefusesWhatIsNoAddress(t *testing.T) {
	malformed := []string{"0050", "00000000", "0000:0050", "0000000g:0050", "00000000:10000", "000000000000:0050"}
	for _, at := range malformed {
		table := "headings\n 0: " + at + " 00000000:0000 0A\n"
		got, err := parseSockets("tcp", table)
		refused := err != nil && strings.Contains(err.Error(), "is not a socket address")
		if !refused {
			t.Errorf("%q: %v, %v, want an error about the address", at, got, err)
		}
	}
}

func FuzzParseSockets(f *testing.F) {
	f.Add(tcpTable)
	f.Add(udp6Table)
	f.Add("x\n 0: 00: 00 0A\n")
	f.Fuzz(func(t *testing.T, table string) {
		found, err := parseSockets("tcp", table)
		for _, s := range found {
			if err != nil || !s.at.IsValid() {
				t.Errorf("socket %v with error %v", s, err)
			}
		}
	})
}

func TestManagers(t *testing.T) {
	links := []netif.Link{
		{Name: "lo", Index: 1},
		{Name: "eth0", Index: 2},
		{Name: "eth1", Index: 3},
		{Name: "eth2", Index: 4},
	}
	text := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }
	files := fstest.MapFS{
		"run/systemd/netif/links/1": text("# This is private data.\nADMIN_STATE=unmanaged\n"),
		"run/systemd/netif/links/2": text("ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/10-lan.network\n"),
		"run/systemd/netif/links/3": text("ADMIN_STATE=configured\nNETWORK_FILE=/run/systemd/network/20.network\n"),

		// The b.conf in etc hides the one in run, so a.conf decides.
		"etc/systemd/networkd.conf":          text("[Network]\nManageForeignRoutes=yes\n"),
		"etc/systemd/networkd.conf.d/a.conf": text("[Network]\nManageForeignRoutes = no\n"),
		"run/systemd/networkd.conf.d/b.conf": text("[Network]\nManageForeignRoutes=yes\n"),
		"etc/systemd/networkd.conf.d/b.conf": text("[Network]\n; ManageForeignRoutingPolicyRules=no\n"),
	}
	got, err := readManagers(files, links)
	if err != nil {
		t.Fatal(err)
	}
	want := Managers{
		Networkd:      []string{"eth0", "eth1"},
		ForeignRoutes: "no",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("managers (-want +got):\n%s", d)
	}
}

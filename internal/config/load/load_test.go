package load

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
)

// writeTempFile writes text to a new file and returns its path.
func writeTempFile(t testing.TB, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func load(t *testing.T, path string, opt Options) *config.Config {
	t.Helper()
	c, err := Files(path, opt)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// minimal has only the required keys.
const minimal = `
[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
`

// TestGood loads each file of testdata/good and compares its canonical form with its .txt file. It then loads the
// canonical form, which must have the same meaning.
func TestGood(t *testing.T) {
	files, err := filepath.Glob("testdata/good/*.toml")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files, error %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			c := load(t, file, testHost())
			text := canonicalText(c)
			digestLine := "# SHA-256 " + c.Digest() + "\n"
			checkGolden(t, goldenFile(file), text+digestLine)
			again := loadText(t, text, testHost())
			if diff := cmp.Diff(text, canonicalText(again)); diff != "" {
				t.Errorf("the canonical form means something else:\n%s", diff)
			}
		})
	}
}

func TestLoadValues(t *testing.T) {
	got := load(t, "testdata/good/everything.toml", testHost())
	want := &config.Config{
		Node: "lvs2",
		VRRP: []config.VRRP{
			{
				Name:              "edge",
				Interface:         "eth0",
				InterfaceTemplate: `{{ GetDefaultInterfaces | attr "name" }}`,
				RouterID:          255,
				Version:           3,
				Checksum:          "rfc9568",
				Peers: []netip.Addr{
					netip.MustParseAddr("192.0.2.3"),
					netip.MustParseAddr("192.0.2.1"),
					netip.MustParseAddr("192.0.2.2"),
				},
				MinTTL:       254,
				Priorities:   config.Priorities{ByNode: map[string]uint8{"lvs1": 150, "lvs2": 255, "lvs3.example": 1}},
				Priority:     255,
				Interval:     40950 * time.Millisecond,
				Preempt:      true,
				PreemptDelay: time.Hour,
				Addresses:    []netip.Prefix{netip.MustParsePrefix("192.0.2.101/32"), netip.MustParsePrefix("192.0.2.100/24")},
				GARP:         config.GARP{Burst: 100, Spacing: 10 * time.Millisecond, Again: 0, Refresh: 24 * time.Hour},
			},
			{
				Name:       "inside",
				Interface:  "eth10",
				RouterID:   255,
				Version:    3,
				Checksum:   "rfc5798",
				Priorities: config.Priorities{ByNode: map[string]uint8{"lvs1": 150, "lvs2": 100}},
				Priority:   100,
				Interval:   10 * time.Millisecond,
				Addresses:  []netip.Prefix{netip.MustParsePrefix("10.1.0.1/16")},
				GARP:       config.GARP{Burst: 5, Spacing: 300 * time.Millisecond, Again: 5 * time.Second, Refresh: time.Minute},
			},
		},
		Services: []config.Service{
			{
				Name:        "web",
				VRRP:        "edge",
				Protocol:    "tcp",
				Scheduler:   "mh",
				Forward:     "dr",
				Persistence: 744 * time.Hour,
				Attributes: config.Attributes{
					SchedulerFlags:     []string{"mh-fallback", "mh-port"},
					PersistencePrefix:  24,
					PersistencePrefix6: 56,
				},
				Pool:        config.Pool{Quorum: 1, OnFailure: "remove", Drain: 5 * time.Minute},
				HealthyWhen: "all",
				Listen: []netip.AddrPort{
					netip.MustParseAddrPort("192.0.2.100:443"),
					netip.MustParseAddrPort("192.0.2.100:80"),
				},
				Checks: []config.Check{{
					Type:        "tcp",
					Port:        8080,
					Every:       time.Hour,
					EveryDoubt:  time.Hour,
					EveryDown:   time.Hour,
					EverySteady: time.Hour,
					Timeout:     time.Hour,
					Rise:        100,
					Fall:        1,
					FlapDamping: true,
				}},
				Real: []config.Real{
					{Address: netip.MustParseAddr("192.0.2.12"), Port: 0, Weight: 65535, Upper: 100, Lower: 90},
					{Address: netip.MustParseAddr("192.0.2.11"), Port: 0, Weight: 0},
				},
			},
			{
				Name:             "dns",
				VRRP:             "edge",
				Protocol:         "udp",
				Scheduler:        "wrr",
				DerivedScheduler: true,
				Forward:          "tun",
				Attributes: config.Attributes{
					OnePacket: true,
					Tunnel:    config.Tunnel{Type: "gue", Port: 6080, Checksum: "remote"},
				},
				HealthyWhen: "all",
				Pool: config.Pool{
					Quorum:     2,
					Hysteresis: 1,
					Sorry:      &config.Real{Address: netip.MustParseAddr("198.51.100.9"), Weight: 1},
					OnFailure:  "quiesce",
					SlowStart:  30 * time.Second,
					Panic:      50,
				},
				Listen: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.101:53")},
				Real: []config.Real{
					{Address: netip.MustParseAddr("198.51.100.1"), Port: 0, Weight: 1},
					{Address: netip.MustParseAddr("198.51.100.2"), Port: 0, Weight: 3},
				},
			},
			{
				Name:        "dns-tcp",
				VRRP:        "edge",
				Protocol:    "tcp",
				Scheduler:   "wlc",
				Forward:     "nat",
				Pool:        config.Pool{Quorum: 1, OnFailure: "remove", Drain: 5 * time.Minute},
				HealthyWhen: "all",
				Listen:      []netip.AddrPort{netip.MustParseAddrPort("192.0.2.101:53")},
				Checks: []config.Check{{
					Type:        "tcp",
					Every:       500 * time.Millisecond,
					EveryDoubt:  500 * time.Millisecond,
					EveryDown:   time.Second,
					EverySteady: 500 * time.Millisecond,
					Timeout:     500 * time.Millisecond,
					Rise:        2,
					Fall:        3,
					FlapDamping: true,
				}},
				Real: []config.Real{
					{Address: netip.MustParseAddr("10.1.0.11"), Port: 5353, Weight: 1},
					{Address: netip.MustParseAddr("10.1.0.11"), Port: 5354, Weight: 1},
					{Address: netip.MustParseAddr("10.1.0.2"), Port: 0, Weight: 1},
				},
			},
			{
				Name:        "sig",
				VRRP:        "inside",
				Protocol:    "sctp",
				Scheduler:   "wlc",
				Forward:     "nat",
				Pool:        config.Pool{Quorum: 1, OnFailure: "remove", Drain: 5 * time.Minute},
				HealthyWhen: "all",
				Listen:      []netip.AddrPort{netip.MustParseAddrPort("10.1.0.1:2905")},
				Real:        []config.Real{{Address: netip.MustParseAddr("10.1.0.13"), Port: 0, Weight: 1}},
			},
		},
		API:        config.API{Socket: "/run/haldir/other.sock"},
		MarkBase:   0x48410000,
		OwnServers: []netip.Addr{netip.MustParseAddr("10.1.0.2")},
		Files:      []string{"testdata/good/everything.toml"},
		HostValues: config.HostValues{
			Node: "lvs2",
			Templates: map[string]string{
				`{{ GetDefaultInterfaces | attr "name" }}`: "eth0",
				`{{ GetInterfaceIP "eth10" }}`:             "10.1.0.2",
			},
		},
	}
	diff := cmp.Diff(want, got,
		cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{}),
		cmpopts.IgnoreFields(config.Config{}, "Texts", "Warnings", "Heads", "Digester"),
		cmpopts.IgnoreUnexported(config.Config{}))
	if diff != "" {
		t.Errorf("configuration differs (-want +got):\n%s", diff)
	}
	names := got.Nodes()
	if !cmp.Equal(names, []string{"lvs1", "lvs2", "lvs3.example"}) {
		t.Errorf("nodes are %v", names)
	}
}

// TestFolder loads the same configuration from a folder, with other files, order and notation, and with a different
// API socket. The digest must be the same.
func TestFolder(t *testing.T) {
	opt := testHost()
	opt.Node = "lvs1"
	folder := load(t, "testdata/folder", opt)
	file := load(t, "testdata/good/everything.toml", testHost())
	if folder.Digest() != file.Digest() {
		diff := cmp.Diff(canonicalText(file), canonicalText(folder))
		t.Errorf("the digests differ:\n%s", diff)
	}
	want := []string{
		"testdata/folder/haldir.toml",
		"testdata/folder/conf.d/10-edge.toml",
		"testdata/folder/conf.d/20-web.toml",
	}
	if !cmp.Equal(folder.Files, want) {
		t.Errorf("read %v, want %v", folder.Files, want)
	}
	if folder.Node != "lvs1" {
		t.Errorf("the node is %s, want lvs1", folder.Node)
	}
	if first := folder.VRRP[0]; first.Name != "inside" || first.Priority != 150 {
		t.Errorf("the first block is %+v, want inside with priority 150", first)
	}
	if folder.API.Socket != "/run/elsewhere.sock" {
		t.Errorf("the socket is %s", folder.API.Socket)
	}
}

// TestFolderErrors checks that errors name their file, in the order of reading.
func TestFolderErrors(t *testing.T) {
	folder := t.TempDir()
	if err := os.Mkdir(filepath.Join(folder, dropInFolder), 0o755); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"haldir.toml":   minimal + "preempt = 1\n[api]\nsocket = \"/run/a.sock\"\n",
		"conf.d/b.toml": "[node\n",
		"conf.d/a.toml": "[api]\nsocket = \"/run/b.sock\"\n" + minimal,
		"conf.d/c.toml": "[[service]]\nname = \"web\"\nlisten = [\"192.0.2.200:80\"]\n" +
			"real = [{ address = \"192.0.2.11\", port = 80 }]\n",
		"conf.d/d.tom":    "]",
		"conf.d/e.toml.d": "]",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	_, err := Files(folder, testHost())
	if err == nil {
		t.Fatal("no error")
	}
	lines := []string{
		`haldir.toml:7:11: vrrp "edge" preempt = 1: expected true or false, not a number (allowed: true, false)`,
		`conf.d/a.toml:1:1: api: the table [api] exists already, at haldir.toml:8`,
		`conf.d/a.toml:5:8: vrrp "edge" name = "edge": another [[vrrp]] block has this name, at haldir.toml:3`,
		`conf.d/a.toml:7:13: vrrp "edge" router_id = 51: another [[vrrp]] block uses this router_id on the same interface, at haldir.toml:5 (allowed: one router_id for each block on an interface)`,
		`conf.d/a.toml:8:14: vrrp "edge" addresses[0] = "192.0.2.100/24": 192.0.2.100 is already a VIP, ` +
			`at haldir.toml:6`,
		`conf.d/b.toml:1:1: not a valid table header (allowed: [name] or [[name]] on its own line; ` +
			`did you mean [node]?)`,
		`conf.d/c.toml:4:35: service "web" real[0].port: a real server's port is part of its address (allowed: ` +
			`address = "192.0.2.11:80"; a port that differs from the service's needs forward = "nat" or receive = ` +
			`"redirect")`,
	}
	want := strings.Join(lines, "\n")
	if got := strings.ReplaceAll(err.Error(), folder+"/", ""); got != want {
		t.Errorf("findings differ (-want +got):\n%s", cmp.Diff(want, got))
	}
	found, ok := errors.AsType[config.Diagnostic](err)
	if !ok {
		t.Fatalf("the error contains no Diagnostic: %v", err)
	}
	atPreempt := found.Line == 7 && found.Column == 11
	if !atPreempt || found.Value != "1" {
		t.Errorf("the first finding is %+v", found)
	}
}

func TestUnreadable(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "none.toml")
	_, err := Files(missing, Options{})
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file gave %v", err)
	}
	if _, err := Files(t.TempDir(), Options{}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a folder without haldir.toml gave %v", err)
	}
	large := writeTempFile(t, "large.toml", "")
	if err := os.Truncate(large, maxFileSize+1); err != nil {
		t.Fatal(err)
	}
	_, err = Files(large, Options{})
	if err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("a file too large gave %v", err)
	}
	opt := testHost()
	opt.Hostname = func() (string, error) { return "", errors.New("no name") }
	const nameless = "reading the host name, which is the name of this node: no name"
	_, err = tryLoadText(t, minimal, opt)
	if err == nil || !strings.Contains(err.Error(), nameless) {
		t.Errorf("a host without name gave %v", err)
	}
}

func TestNodeName(t *testing.T) {
	named := minimal + "[node]\nname = \"from-file\"\n"
	tests := []struct{ node, text, want string }{
		{"from-option", named, "from-option"},
		{"", named, "from-file"},
		{"", minimal, "lvs1"},
	}
	for _, test := range tests {
		opt := testHost()
		opt.Node = test.node
		if got := loadText(t, test.text, opt).Node; got != test.want {
			t.Errorf("node is %q, want %q", got, test.want)
		}
	}
}

// TestDirectorOnly checks that a host that is not a director accepts a file although it lacks the directors'
// interfaces.
func TestDirectorOnly(t *testing.T) {
	templated := strings.Replace(minimal, `"eth0"`, `'{{ GetDefaultInterfaces | attr "name" }}'`, 1)
	text := templated + `priority = { lvs8 = 150, lvs9 = 100 }
[[vrrp]]
name = "b"
interface = "eth7"
router_id = 51
priority = { lvs9 = 100, lvs7 = 90 }
addresses = ["10.0.0.1/8"]
`
	path := writeTempFile(t, "a.toml", text)
	opt := testHost()
	opt.DefaultInterface = func() (string, error) { return "", errNoDefaultRoute }
	opt.Node = "lvs8"
	_, err := Files(path, opt)
	got := errorText(err)
	if !strings.Contains(got, "no default route") || strings.Contains(got, "eth7") {
		t.Errorf("a director without default route gave %v", err)
	}
	opt.Node = "real1"
	opt.RequireDirector = false
	c := load(t, path, opt)
	if c.VRRP[0].Interface != "" || c.VRRP[0].Priority != 0 {
		t.Errorf("block is %+v", c.VRRP[0])
	}
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0].Message, "no default route") {
		t.Errorf("warnings are %v", c.Warnings)
	}
}

func TestInterfacesUnknown(t *testing.T) {
	opt := testHost()
	opt.Interfaces = func() ([]string, error) { return nil, errors.New("no netlink") }
	_, err := tryLoadText(t, minimal, opt)
	if err == nil || !strings.Contains(err.Error(), "cannot list the interfaces of this host: no netlink") {
		t.Errorf("got %v", err)
	}
}

func TestWarnings(t *testing.T) {
	const text = `[[vrrp]]
name = "a"
interface = "eth0"
router_id = 1
priority = { lvs1 = 100, lvs2 = 150, lvs3 = 100 }
addresses = ["192.0.2.100/24"]
[[vrrp]]
name = "b"
interface = "eth0"
router_id = 2
priority = 255
addresses = ["192.0.2.101/24"]
version = 2
authentication = "s3cret"
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
real = [{ address = "192.0.2.11", weight = 0 }]`
	c := loadText(t, text, testHost())
	var got []string
	for _, w := range c.Warnings {
		got = append(got, strings.TrimPrefix(w.Error(), c.Files[0]))
	}
	want := []string{
		`:5:45: vrrp "a" priority.lvs3 = 100: the same priority as lvs1: the first master stays, and if they start together, the higher address wins`,
		`:11:12: vrrp "b" priority = 255: 255 makes every node an address owner: set 255 for only one node`,
		`:14:18: vrrp "b" authentication = ***: simple-text authentication does not stop attackers: everyone on the link can read the password`,
		`:15:1: service "web": all real servers have weight 0: the service accepts no connections`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("warnings differ (-want +got):\n%s", diff)
	}
}

// TestDigest checks that the digest depends only on the settings that all nodes share.
func TestDigest(t *testing.T) {
	digest := func(text string, opt Options) string {
		return loadText(t, text, opt).Digest()
	}
	base := digest(minimal, testHost())
	tests := map[string]string{
		"comment":        minimal + "# nothing\n",
		"node name":      minimal + "[node]\nname = \"lvs2\"\n",
		"socket":         minimal + "[api]\nsocket = \"/tmp/s\"\n",
		"listen":         minimal + "[api]\nlisten = \"127.0.0.1:9512\"\n",
		"default stated": minimal + "interval = \"1s\"\nversion = 3\nchecksum = \"rfc5798\"\n",
	}
	for name, text := range tests {
		if digest(text, testHost()) != base {
			t.Errorf("%s changes the digest", name)
		}
	}
	changed := map[string]string{
		"interval":  minimal + "interval = \"2s\"\n",
		"version":   minimal + "version = 2\n",
		"checksum":  minimal + "checksum = \"rfc9568\"\n",
		"peers":     minimal + "peers = [\"192.0.2.2\"]\n",
		"preempt":   minimal + "preempt = false\n",
		"priority":  minimal + "priority = 101\n",
		"table":     minimal + "priority = { lvs1 = 100 }\n",
		"garp":      minimal + "[vrrp.garp]\nburst = 4\n",
		"host bits": strings.Replace(minimal, "100/24", "101/24", 1),
		"service": minimal +
			"[[service]]\nname = \"w\"\nlisten = [\"192.0.2.100:80\"]\nreal = [{ address = \"192.0.2.11\" }]\n",
	}
	for name, text := range changed {
		if digest(text, testHost()) == base {
			t.Errorf("%s does not change the digest", name)
		}
	}
	unicast := minimal + "peers = [\"192.0.2.2\"]\n"
	if digest(unicast, testHost()) == digest(unicast+"min_ttl = 255\n", testHost()) {
		t.Error("min_ttl does not change the digest")
	}
	secret := minimal + "version = 2\nauthentication = \"a\"\n"
	otherSecret := strings.Replace(secret, `"a"`, `"b"`, 1)
	if digest(secret, testHost()) == digest(otherSecret, testHost()) {
		t.Error("authentication does not change the digest")
	}
	// A template has the same meaning on hosts with other interface names.
	templated := strings.Replace(minimal, `"eth0"`, `'{{ GetDefaultInterfaces | attr "name" }}'`, 1)
	other := testHost()
	other.DefaultInterface = func() (string, error) { return "eth10", nil }
	if digest(templated, testHost()) != digest(templated, other) {
		t.Error("the interface that a template yields changes the digest")
	}
}

func TestLoadTextsDoesNotReadTheFiles(t *testing.T) {
	const text = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 1
addresses = ["192.0.2.1/24"]
`
	path := writeTempFile(t, "haldir.toml", text)
	first := load(t, path, testHost())
	if err := os.WriteFile(path, []byte("half an ed"), 0o644); err != nil {
		t.Fatal(err)
	}
	again, err := Texts(first.Texts, testHost())
	if err != nil {
		t.Fatal(err)
	}
	if again.Digest() != first.Digest() || again.Files[0] != path {
		t.Errorf("Texts = %+v, want the configuration that was read from %s", again, path)
	}
}

// TestSecretIsNotPrinted prints a configuration in all formats of a log.
func TestSecretIsNotPrinted(t *testing.T) {
	const password = "s3cret"
	keys := fmt.Sprintf("version = 2\nauthentication = %q\n", password)
	c := loadText(t, minimal+keys, testHost())
	if c.VRRP[0].Authentication != password {
		t.Fatalf("authentication is %q", string(c.VRRP[0].Authentication))
	}
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		text := fmt.Sprintf(format, c.VRRP)
		if strings.Contains(text, password) || !strings.Contains(text, secret.Mask) {
			t.Errorf("%s prints %s", format, text)
		}
	}
}

// In the meantime, the host has got a new name and lost its default route.
func TestKnownHostValuesReplaceThePresentOnes(t *testing.T) {
	first, err := Files("testdata/good/everything.toml", testHost())
	if err != nil {
		t.Fatal(err)
	}
	changed := testHost()
	changed.Node = ""
	changed.Known = first.HostValues
	changed.Hostname = func() (string, error) { return "localhost", nil }
	changed.Addresses = func() ([]HostAddress, error) { return nil, nil }
	again, err := Texts(first.Texts, changed)
	if err != nil {
		t.Fatal(err)
	}
	if changes := Changes(first, again); len(changes) > 0 {
		t.Errorf("the configuration has changed: %q", changes)
	}
	if again.Node != first.Node || !cmp.Equal(again.HostValues, first.HostValues) {
		t.Errorf("node %s with %v, want the first configuration: %s with %v",
			again.Node, again.HostValues, first.Node, first.HostValues)
	}
}

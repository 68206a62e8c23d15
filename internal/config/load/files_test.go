package load

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/haldir-lb/haldir/internal/config"
)

const dropIn = `[[service]]
name = "web"
listen = ["192.0.2.100:80"]
real = [{ address = "192.0.2.11" }]
`

// withDropIn writes minimal and the files of conf.d next to it, and returns the path of the first.
func withDropIn(t *testing.T, files map[string]string) string {
	t.Helper()
	main := writeTempFile(t, mainFile, minimal)
	folder := filepath.Join(filepath.Dir(main), dropInFolder)
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return main
}

func TestDropInFolderIsRead(t *testing.T) {
	main := withDropIn(t, map[string]string{"web.toml": dropIn, "old.conf": "]", ".web.toml.swp": "]"})
	for _, path := range []string{main, filepath.Dir(main)} {
		c := load(t, path, testHost())
		if len(c.Services) != 1 {
			t.Errorf("%s: %d services, want 1", path, len(c.Services))
		}
		if len(c.Files) != 2 || len(c.Texts) != 2 {
			t.Errorf("%s: %d texts of %v, want two files", path, len(c.Texts), c.Files)
		}
		const want = "old.conf: this file is not read (allowed: a name that ends in .toml)"
		if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0].Error(), want) {
			t.Errorf("%s: %v", path, c.Warnings)
		}
	}
	other := filepath.Join(filepath.Dir(main), "other.toml")
	if err := os.Rename(main, other); err != nil {
		t.Fatal(err)
	}
	c := load(t, other, testHost())
	if len(c.Files) != 1 || len(c.Warnings) > 0 {
		t.Errorf("a file of another name: read %v, %v", c.Files, c.Warnings)
	}
}

// A node that starts ignores invalid files in conf.d, and so does a process that continues with its texts. A reload
// and haldir check reject them.
func TestStartIgnoresInvalidDropIns(t *testing.T) {
	main := withDropIn(t, map[string]string{"stale.toml": minimal})
	_, err := Files(main, testHost())
	if err == nil || !strings.Contains(err.Error(), "stale.toml:3:8") {
		t.Errorf("a check reports %v", err)
	}
	options := testHost()
	options.Begins = true
	c := load(t, main, options)
	again, err := Texts(c.Texts, options)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*config.Config{c, again} {
		if len(c.VRRP) != 1 {
			t.Errorf("%d routers, want 1", len(c.VRRP))
		}
		if !strings.Contains(c.LeftOut, "conf.d: ignored") || !strings.Contains(c.LeftOut, "stale.toml:3:8") {
			t.Errorf("left out: %s, want the folder and the place of the error", c.LeftOut)
		}
		if !strings.Contains(c.Warnings.Error(), c.LeftOut) {
			t.Errorf("warnings %v, want %s", c.Warnings, c.LeftOut)
		}
	}
	stale := filepath.Join(filepath.Dir(main), dropInFolder, "stale.toml")
	if err := os.WriteFile(stale, []byte(dropIn), 0o600); err != nil {
		t.Fatal(err)
	}
	mended, err := Files(main, testHost())
	if err != nil {
		t.Fatal(err)
	}
	if mended.LeftOut != "" || len(mended.Services) != 1 {
		t.Errorf("after it was mended: %+v", mended)
	}
	if err := os.WriteFile(main, []byte("[[vrrp]]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Files(main, options); err == nil {
		t.Error("a begin takes a wrong haldir.toml")
	}
}

func TestAFileOfTheFolderThatCannotBeRead(t *testing.T) {
	main := withDropIn(t, nil)
	link := filepath.Join(filepath.Dir(main), dropInFolder, "gone.toml")
	if err := os.Symlink("/nowhere", link); err != nil {
		t.Fatal(err)
	}
	const unreadable = "gone.toml: cannot read this file: "
	_, err := Files(main, testHost())
	if err == nil || !strings.Contains(err.Error(), unreadable) {
		t.Errorf("got %v", err)
	}
	options := testHost()
	options.Begins = true
	c := load(t, main, options)
	if !slices.Equal(c.Files, []string{main}) {
		t.Errorf("read %v", c.Files)
	}
}

// The same text in other encodings and with other line ends has the same meaning.
func TestFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	units := utf16.Encode([]rune("\ufeff# für lvs1\r\n" + minimal))
	var little, big []byte
	for _, u := range units {
		little = binary.LittleEndian.AppendUint16(little, u)
		big = binary.BigEndian.AppendUint16(big, u)
	}
	want := loadText(t, minimal, testHost()).Digest()
	tests := map[string]string{
		"a byte-order mark":   "\ufeff" + minimal,
		"UTF-16":              string(little),
		"UTF-16, big-endian":  string(big),
		"lines of Windows":    strings.ReplaceAll(minimal, "\n", "\r\n"),
		"lines of an old Mac": strings.ReplaceAll(minimal, "\n", "\r"),
		"mixed line ends":     strings.ReplaceAll(minimal, "\n", "\r") + "# appended\n",
	}
	for name, text := range tests {
		path := writeTempFile(t, mainFile, text)
		c := load(t, path, testHost())
		if c.Digest() != want || len(c.Warnings) > 0 {
			t.Errorf("%s: %+v, %v", name, c.VRRP, c.Warnings)
		}
	}
}

// BurntSushi/toml on its own refuses each of these spellings, or loses a value.
func TestUnusualSpellingsHaveTheUsualDigest(t *testing.T) {
	const routers = `[[vrrp]]
name = "a"
interface = "eth0"
router_id = 1
priority = 100
addresses = ["192.0.2.100/24"]
notify.master = ["/bin/true"]

[[vrrp]]
name = "b"
interface = "eth0"
router_id = 2
priority = 100
addresses = ["192.0.2.101/24"]
`
	const tracker = `track = [{ check = { type = "http", port = 80, expect.json.id = %s } }]`
	const hook = `notify.master = { command = ["/bin/true"], url = "http://192.0.2.9/" }`
	tests := map[string]struct{ unusual, usual string }{
		"a table where the block above has a list": {
			unusual: "notify.master.command = ['/bin/true']\nnotify.master.url = 'http://192.0.2.9/'",
			usual:   hook,
		},
		"a header after dotted keys": {
			unusual: "notify.user = 'root'\nnotify.fault.url = 'http://192.0.2.9/'\n[vrrp.notify]\ntimeout = '5s'",
			usual:   "notify = { user = 'root', fault = { url = 'http://192.0.2.9/' }, timeout = '5s' }",
		},
		"an integer beyond 64 bits": {
			unusual: fmt.Sprintf(tracker, "20000000000000000000"),
			usual:   fmt.Sprintf(tracker, "2e19"),
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := loadText(t, routers+test.unusual, testHost()).Digest()
			want := loadText(t, routers+test.usual, testHost()).Digest()
			if got != want {
				t.Errorf("the digest is %s, want %s", got, want)
			}
		})
	}
}

// A file is checked as a part of the configuration before it is there.
func TestCandidateIsReadInItsPlace(t *testing.T) {
	main := withDropIn(t, map[string]string{"web.toml": "]"})
	candidate := writeTempFile(t, "tmp1234", dropIn)
	tests := map[string]string{
		"conf.d/web.toml":   "",
		"conf.d/other.toml": "web.toml:1",
		"haldir.toml":       "web.toml:1",
		"web.toml":          "is not read with",
		"conf.d/web.conf":   "is not read with",
		"/etc/web.toml":     "is not read with",
	}
	for name, want := range tests {
		options := testHost()
		var err error
		options.As, err = CandidatePath(main, name)
		if err == nil {
			options.Candidate = candidate
			_, err = Files(main, options)
		}
		if !matchesMessage(errorText(err), want) {
			t.Errorf("as %s: %v, want %q", name, err, want)
		}
	}
}

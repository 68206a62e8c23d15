package setup

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// standIns are shell functions for the programs that would need another host or a password. Like the real ssh, this one
// passes the command through a second shell, in the user's home directory. test/examples tests the real programs.
const standIns = `
sudo() { "$@"; }
su() { shift; "$@"; }
sleep() { :; }
ssh() {
	[ "$1" != -t ] || shift
	[ "$1" != ann@down ] || return 255
	echo "$1" >>"$HOME/../logins"
	shift; (cd "$HOME" && eval "$*")
}
`

// paste runs a command with the stand-ins, and checks that it leaves nothing in the other host's home directory.
func paste(t *testing.T, command string) (output, logins string, err error) {
	t.Helper()
	home := filepath.Join(t.TempDir(), "ann's home")
	testenv.Must(t, os.Mkdir(home, 0o700))
	shell := exec.CommandContext(t.Context(), "sh", "-c", standIns+command)
	shell.Env = append(os.Environ(), "HOME="+home)
	out, err := shell.CombinedOutput()
	if left, _ := os.ReadDir(home); len(left) > 0 {
		t.Errorf("%s left %v in the home directory", command, left)
	}
	return string(out), read(filepath.Join(home, "../logins")), err
}

// copyCommand is like copyToNode, but copies to another directory, because both hosts are this one.
func (l Login) copyCommand(from, to string, names ...string) string {
	var words []string
	for _, name := range names {
		words = append(words, fileWord(name))
	}
	return l.pack(from, words...) + " && " + l.send("web2", unpack(to, names...))
}

// files maps the relative paths in a directory to their contents.
type files map[string]string

func (f files) inTempDir(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range f {
		write(t, filepath.Join(dir, name), text)
	}
	return dir
}

func filesIn(t *testing.T, dir string) files {
	found := files{}
	testenv.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			found[name] = read(filepath.Join(dir, name))
		}
		return err
	}))
	return found
}

var ann = Login{User: "ann", Sudo: true}

func TestCopyKeepsNamesAndModes(t *testing.T) {
	for _, login := range []Login{ann, {User: "ann"}} {
		root := t.TempDir()
		from, to := filepath.Join(root, "it's $here"), filepath.Join(root, `"over" there`)
		testenv.Must(t, os.Mkdir(from, 0o700))
		testenv.Must(t, os.Mkdir(to, 0o700))
		const name = "-a `b`.toml"
		testenv.Must(t, os.WriteFile(filepath.Join(from, name), []byte("secret"), 0o600))

		command := login.copyCommand(from, to, name)
		for range 2 { // the second time, it has to recognize the file
			if out, logins, err := paste(t, command); err != nil || logins != "ann@web2\nann@web2\n" {
				t.Fatalf("%s: %v after the logins %q\n%s", command, err, logins, out)
			}
		}
		info, err := os.Stat(filepath.Join(to, name))
		if err != nil || info.Mode() != 0o600 || info.Size() != int64(len("secret")) {
			t.Errorf("%s: got %v and %v, want the whole file with mode 600", command, info, err)
		}
	}
}

func TestCopyOnlyReplacesTheExample(t *testing.T) {
	example := testenv.Page(t, "etc/haldir.toml")
	ours := files{"haldir.toml": "our config", "pair.key": "our key"}
	tests := map[string]struct {
		there   files
		refused string
	}{
		"nothing":          {files{}, ""},
		"the example":      {files{"haldir.toml": example}, ""},
		"the same files":   {ours, ""},
		"only our key":     {files{"pair.key": "our key"}, ""},
		"edited example":   {files{"haldir.toml": example + "# mine\n"}, "haldir.toml"},
		"another config":   {files{"haldir.toml": "their config"}, "haldir.toml"},
		"another key":      {files{"haldir.toml": example, "pair.key": "their key"}, "pair.key"},
		"drop-in":          {files{"haldir.toml": example, "conf.d/web.toml": "theirs"}, "conf.d/web.toml"},
		"drop-in in words": {files{"conf.d/my web.toml": "theirs"}, "conf.d/my web.toml"},
	}
	for name, tt := range tests {
		to := tt.there.inTempDir(t)
		out, _, err := paste(t, ann.copyCommand(ours.inTempDir(t), to, "haldir.toml", "pair.key"))
		want := ours
		if tt.refused != "" {
			want = tt.there
		}
		got := filesIn(t, to)
		if (err != nil) != (tt.refused != "") || !strings.Contains(out, tt.refused) || !maps.Equal(got, want) {
			t.Errorf("%s: got %q and %v, want %q\n%s", name, got, err, want, out)
		}
	}
}

func TestCopyKnowsTheExamplesOfOlderReleases(t *testing.T) {
	for _, sum := range examples {
		if script := unpack("/etc/haldir", defaultName); !strings.Contains(script, sum[:6]) {
			t.Errorf("%s would refuse the example %s", script, sum)
		}
	}
}

func TestFailedCopyLeavesNoKeyBehind(t *testing.T) {
	from := files{"pair.key": "secret"}.inTempDir(t)
	if out, _, err := paste(t, ann.copyCommand(from, filepath.Join(from, "none"), "pair.key")); err == nil {
		t.Errorf("it succeeded without the directory:\n%s", out)
	}
}

func TestCopyStopsIfAFileIsMissing(t *testing.T) {
	from := files{"haldir.toml": "config"}.inTempDir(t)
	site := Site{Path: filepath.Join(from, "haldir.toml"), Login: ann}
	if out, logins, err := paste(t, site.copyToNode("web2")); err == nil || logins != "" {
		t.Errorf("without the key, got %v and the logins %q\n%s", err, logins, out)
	}
}

func TestCopyListsTheRealServersThatFailed(t *testing.T) {
	from, to := files{"web.toml": "config"}.inTempDir(t), t.TempDir()
	site := Site{Path: filepath.Join(from, "web.toml"), Login: ann}
	out, _, err := paste(t, strings.ReplaceAll(site.copyToRealServers([]string{"down", "rs2"}), "/etc/haldir", to))
	if err == nil || !strings.HasSuffix(out, ": down\n") {
		t.Errorf("got %v and %q, want a failure that names the first host", err, out)
	}
	if got := filesIn(t, to); !maps.Equal(got, files{"haldir.toml": "config"}) {
		t.Errorf("the second host has %q", got)
	}
}

func TestSSHIdentity(t *testing.T) {
	for _, tt := range []struct {
		home files
		want bool
	}{
		{files{".ssh/authorized_keys": "key", ".ssh/known_hosts": "host", ".ssh/id_rsa.pub": "key"}, false},
		{files{".ssh/config": "# IdentityFile ~/.ssh/old\n"}, false},
		{files{".ssh/id_rsa": "key"}, true},
		{files{".ssh/config": "Host web2\n\tIdentityFile ~/.ssh/nodes\n"}, true},
	} {
		if got := hasSSHIdentity(tt.home.inTempDir(t)); got != tt.want {
			t.Errorf("with %q, got %v", tt.home, got)
		}
	}
}

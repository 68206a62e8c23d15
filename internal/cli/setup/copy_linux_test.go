package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// standIns are shell functions for the programs that would need another host or a password. Like the real ssh, this one
// passes the command through a second shell, in the user's home directory.
const standIns = `
sudo() { "$@"; }
su() { sh -c "$2"; }
ssh() { [ "$1" != -t ] || shift; [ "$1" = ann@web2 ] && shift && (cd "$HOME" && eval "$*"); }
`

func TestCopyKeepsNamesAndModes(t *testing.T) {
	for _, login := range []Login{{User: "ann", Sudo: true}, {User: "ann"}} {
		root, home := t.TempDir(), t.TempDir()
		from, to := filepath.Join(root, "it's $here"), filepath.Join(root, `"over" there`)
		testenv.Must(t, os.Mkdir(from, 0o700))
		testenv.Must(t, os.Mkdir(to, 0o700))
		const name = "-a `b`.toml"
		testenv.Must(t, os.WriteFile(filepath.Join(from, name), []byte("secret"), 0o600))

		command := login.copyFiles(from, []string{fileWord(name)}, "web2", to, "")
		shell := exec.CommandContext(t.Context(), "sh", "-c", standIns+command)
		shell.Env = append(os.Environ(), "HOME="+home)
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}

		info, err := os.Stat(filepath.Join(to, name))
		if err != nil || info.Mode() != 0o600 || info.Size() != int64(len("secret")) {
			t.Errorf("%s: got %v and %v, want the whole file with mode 600", command, info, err)
		}
		if left, _ := os.ReadDir(home); len(left) > 0 {
			t.Errorf("%s left %v in the home directory", command, left)
		}
	}
}

func TestFailedCopyLeavesNoKeyBehind(t *testing.T) {
	from, home := t.TempDir(), t.TempDir()
	testenv.Must(t, os.WriteFile(filepath.Join(from, "pair.key"), []byte("secret"), 0o600))
	command := Login{User: "ann", Sudo: true}.copyFiles(from, []string{"pair.key"}, "web2", filepath.Join(from, "none"), "")
	shell := exec.CommandContext(t.Context(), "sh", "-c", standIns+command)
	shell.Env = append(os.Environ(), "HOME="+home)
	if err := shell.Run(); err == nil {
		t.Errorf("%s succeeded without the directory", command)
	}
	if left, _ := os.ReadDir(home); len(left) > 0 {
		t.Errorf("%s left %v in the home directory", command, left)
	}
}

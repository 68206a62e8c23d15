package examples

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// These tests paste the commands that copy the config and the pair key into a terminal, with the real sudo and OpenSSH.

// addOperator adds an account that can use sudo, and gives it and root a password. All of that stays in the host's own
// /etc, and the home directories are in its /run. PAM only checks the password, whatever the test's machine does.
const addOperator = `mkdir -m 700 /run/root
sed -i -E 's|^(root(:[^:]*){4}):[^:]*|\1:/run/root|' /etc/passwd
useradd --no-log-init --create-home --home-dir /run/ann --shell /bin/bash haldir-ann
printf '%s:secret\n' haldir-ann root | chpasswd --crypt-method SHA256
rm -f /etc/sudoers /etc/pam.d/su /etc/pam.d/sudo /etc/ssh/ssh_config # a link could lead out of this /etc
printf 'Defaults use_pty\nroot ALL=(ALL) ALL\nhaldir-ann ALL=(ALL) ALL\n' >/etc/sudoers
printf '%s required pam_unix.so nodelay\n' auth account session | tee /etc/pam.d/sudo >/etc/pam.d/su
sed -i '1i auth sufficient pam_rootok.so' /etc/pam.d/su
: >/etc/ssh/ssh_config
echo 192.0.2.3 web2 >>/etc/hosts`

const operator = "haldir-ann"

// reply is what the operator types when a prompt appears.
type reply struct{ prompt, keys string }

var (
	localSudo  = reply{"[sudo] password for " + operator + ": ", "secret\n"}
	hostKey    = reply{"[fingerprint])? ", "yes\n"}
	sshLogin   = reply{operator + "@web2's password: ", "secret\n"}
	remoteSudo = localSudo
)

func (r reply) interrupted() reply { return reply{r.prompt, "\x03"} }
func (r reply) mistyped() reply    { return reply{r.prompt, "wrong\n"} }

// sshPair is web1, where the operator works, and web2, which has only just installed the package.
type sshPair struct {
	*site
	web1, web2 host
}

func newSSHPair(t *testing.T) *sshPair {
	t.Parallel()
	p := &sshPair{site: newSite(t)}
	for _, program := range []string{"ssh", "sshd", "sudo", "zsh"} {
		testenv.Program(t, "ssh", program)
	}
	p.web1 = p.host("web1").plug("eth0", "lan", "192.0.2.2/24")
	p.web2 = p.host("web2").plug("eth0", "lan", "192.0.2.3/24")
	p.web1.run(addOperator)
	p.web2.run(addOperator)

	example := testenv.Page(t, "etc/haldir.toml")
	p.web2.Write(testsite.ConfigPath, example, 0o644)
	p.web2.Write("/run/share/haldir/haldir.toml", example, 0o644)
	p.web2.run("mount -t overlay -o lowerdir=/run/share:/usr/share share /usr/share")
	p.web2.run("mkdir /run/sshd; ssh-keygen -q -t ed25519 -N '' -f /run/host-key")
	p.web2.Start("$(command -v sshd) -De -f /dev/null -h /run/host-key -o PidFile=none -o KbdInteractiveAuthentication=no")
	p.web2.await("ss -Hltn sport = :22", "LISTEN")
	return p
}

// initStep runs haldir init as the operator would with sudo, and returns the command that copies the files.
func (p *sshPair) initStep() string {
	out := p.web1.run("SUDO_USER=" + operator + " haldir init 192.0.2.100 web2")
	return regexp.MustCompile(`(?m)^ +.*\bssh .*`).FindString(out)
}

// manualStep gives web1 a config and a key, and returns a command from the manual with web2 as its host.
func (p *sshPair) manualStep(command string) string {
	p.web1.Write(testsite.ConfigPath, remediesFile, 0o644)
	p.web1.Write("/etc/haldir/pair.key", "our key", 0o600)
	return regexp.MustCompile(`host=\w+`).ReplaceAllString(command, "host=web2")
}

func giveRootAKey(p *sshPair) {
	key := p.web1.run("mkdir /run/root/.ssh; cd /run/root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cat *.pub")
	p.web2.Write("/run/root/.ssh/authorized_keys", key+"\n", 0o600)
}

// hideSudo makes a host look like one without sudo.
func (h host) hideSudo() {
	h.run(`dir=$(dirname "$(realpath "$(command -v sudo)")")
		mkdir /run/no-sudo; mknod /run/no-sudo/sudo c 0 0
		mount -t overlay -o lowerdir=/run/no-sudo:$dir bin $dir`)
}

// forEachCopyCommand runs a test with the step that haldir init prints, and with the manual's command for a new node.
func forEachCopyCommand(t *testing.T, prepare func(*sshPair), test func(p *sshPair, command string)) {
	t.Parallel()
	testenv.Long(t)
	forNewNode := testenv.Commands(t, "docs/operation.md", "host=lvs3")
	for name, command := range map[string]func(*sshPair) string{
		"init":   (*sshPair).initStep,
		"manual": func(p *sshPair) string { return p.manualStep(forNewNode) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newSSHPair(t)
			if prepare != nil {
				prepare(p)
			}
			test(p, command(p))
		})
	}
}

// session is a command that's running on a terminal.
type session struct {
	pair   *sshPair
	cmd    *exec.Cmd
	screen *os.File

	mu       sync.Mutex
	shown    string
	answered int // the length of shown at the last reply
	closed   bool
}

// paste starts a command in an account's shell on web1.
func (p *sshPair) paste(account, shell, command string) *session {
	screen, tty := testenv.Terminal(p.T)
	argv := append(p.web1.Enter(), "setpriv", "--reuid", account, "--regid", account, "--init-groups", "--reset-env",
		"setsid", "--ctty", "--wait", "env", "--chdir=/", shell, "-c", command)
	s := &session{pair: p, cmd: exec.Command(argv[0], argv[1:]...), screen: screen}
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = tty, tty, tty
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	testenv.Must(p, s.cmd.Start())
	testenv.Must(p, tty.Close())
	go func() {
		_, _ = io.Copy(s, screen) // it ends with an error once no process has the terminal open
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closed = true
	}()
	return s
}

func (s *session) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shown += string(text)
	return len(text), nil
}

// answer waits for each prompt in turn, and types the reply.
func (s *session) answer(replies ...reply) *session {
	s.pair.Helper()
	for _, r := range replies {
		s.pair.Await("the prompt "+r.prompt, func() (string, bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			asked := strings.HasSuffix(s.shown[s.answered:], r.prompt)
			if asked {
				s.answered = len(s.shown)
			}
			return s.shown, asked
		})
		_, err := s.screen.WriteString(r.keys)
		testenv.Must(s.pair, err)
	}
	return s
}

// wait returns what the terminal showed and how the command ended. By then, or soon after, the archive must be gone.
func (s *session) wait() (string, error) {
	s.pair.Helper()
	s.pair.Await("the command to end", func() (string, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.shown, s.closed
	})
	s.pair.web2.await("find /run/ann /run/root -type f ! -path '*/.*' | wc -l", "0")
	return s.shown, s.cmd.Wait()
}

const listFiles = "cd /etc/haldir; find . -type f ! -name '*~' -printf '%p %u %m ' -exec sha256sum {} ';' | sort"

func (s *session) expectCopy() {
	p := s.pair
	p.Helper()
	shown, err := s.wait()
	if got, want := p.web2.run(listFiles), p.web1.run(listFiles); err != nil || got != want {
		p.Fatalf("got %v and the files\n%s\nwant\n%s\nThe terminal showed:\n%s", err, got, want, shown)
	}
}

// expectFailure requires that the command fails, says why, and leaves web2's files as they were.
func (s *session) expectFailure(why, files string) {
	p := s.pair
	p.Helper()
	shown, err := s.wait()
	if got := p.web2.run(listFiles); err == nil || got != files || !strings.Contains(shown, why) {
		p.Fatalf("got %v and the files\n%s\nwant %q and\n%s\nThe terminal showed:\n%s", err, got, why, files, shown)
	}
}

// The operator is slow to log in again, because some shells close the pipe from the first connection early if they get
// the chance. The later rounds also show that pasting again is harmless.
func TestCopyAsksOneQuestionAtATime(t *testing.T) {
	forEachCopyCommand(t, nil, func(p *sshPair, command string) {
		p.web2.Write("/usr/local/sbin/sleep", "#!/bin/sh\necho >>/run/ann/.rounds; exec /bin/sleep 0.05\n", 0o755)
		p.web2.run("chmod 755 /usr/local/sbin; echo 'PATH=/usr/local/sbin:$PATH' >/run/ann/.bashrc")
		for _, shell := range []string{"bash", "dash", "zsh"} {
			p.web2.run("rm -f /run/ann/.rounds")
			s := p.paste(operator, shell, "sudo -k; rm -rf /run/ann/.ssh; "+command).answer(localSudo, hostKey, sshLogin)
			p.web2.await("[ $(wc -l </run/ann/.rounds) -ge 10 ]", "")
			s.answer(sshLogin, remoteSudo).expectCopy()
			p.web2.run("rm -r /run/sudo")
		}
	})
}

func TestCopyUsesRootsKey(t *testing.T) {
	forEachCopyCommand(t, giveRootAKey, func(p *sshPair, command string) {
		p.web2.hideSudo()
		p.paste("root", "bash", command).answer(hostKey).expectCopy()
	})
}

func TestCopyUsesTheOperatorsAccountIfRootHasNoKey(t *testing.T) {
	p := newSSHPair(t)
	p.paste("root", "bash", p.initStep()).answer(hostKey, sshLogin, sshLogin, remoteSudo).expectCopy()
}

func TestCopyWorksWithSu(t *testing.T) {
	p := newSSHPair(t)
	p.web1.hideSudo()
	p.paste("root", "bash", p.initStep()).answer(hostKey, sshLogin, sshLogin, reply{"Password: ", "secret\n"}).expectCopy()
}

func TestAbortedCopyLeavesNoKeyBehind(t *testing.T) {
	forEachCopyCommand(t, nil, func(p *sshPair, command string) {
		p.web1.Write("/etc/ssh/ssh_config", "StrictHostKeyChecking accept-new\nNumberOfPasswordPrompts 1\n", 0o644)
		p.web2.run("echo Defaults passwd_tries=1 >>/etc/sudoers")
		before := p.web2.run(listFiles)
		for _, replies := range [][]reply{
			{sshLogin.interrupted()},
			{sshLogin.mistyped()},
			{sshLogin, remoteSudo.interrupted()},
			{sshLogin, remoteSudo.mistyped()},
		} {
			s := p.paste(operator, "bash", "sudo -k; "+command)
			s.answer(localSudo, sshLogin).answer(replies...).expectFailure("", before)
		}
	})
}

func TestCopySparesAnotherPair(t *testing.T) {
	forEachCopyCommand(t, giveRootAKey, func(p *sshPair, command string) {
		p.web1.Write("/etc/ssh/ssh_config", "StrictHostKeyChecking accept-new\n", 0o644)
		for _, file := range []string{"haldir.toml", "pair.key", "conf.d/web.toml"} {
			p.web2.Write("/etc/haldir/"+file, "another pair's", 0o600)
			before := p.web2.run(listFiles)
			p.paste("root", "bash", command).expectFailure(file, before)
			p.web2.run("rm /etc/haldir/" + file)
		}
	})
}

func TestCopyingASingleFileKeepsTheOldOne(t *testing.T) {
	p := newSSHPair(t)
	p.web2.Write(testsite.ConfigPath, remediesFile, 0o644)
	p.web2.Write("/etc/haldir/pair.key", "old", 0o600)
	command := p.manualStep(testenv.Commands(t, "docs/operation.md", "file=pair.key"))
	p.paste(operator, "bash", command).answer(localSudo, hostKey, sshLogin, sshLogin, remoteSudo).expectCopy()
	p.web2.await("cat /etc/haldir/pair.key.~1~", "old")
}

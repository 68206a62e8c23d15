package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The test takes what any user could take: the locks of the folders, the ports and the name of an abstract socket.
func TestNodeTakesOverWhateverOtherUsersHold(t *testing.T) {
	m := newMachine(t)
	m.appendConfig("[api]\nlisten = \"127.0.0.1:9512\"\n")
	for _, folder := range []string{m.runDir, filepath.Join(m.runDir, "state"), filepath.Dir(m.config)} {
		testenv.Must(t, os.MkdirAll(folder, 0o755))
		opened, err := os.Open(folder)
		testenv.Must(t, err)
		defer opened.Close()
		testenv.Must(t, syscall.Flock(int(opened.Fd()), syscall.LOCK_SH))
	}
	for address, network := range map[string]string{":9512": "tcp", ":9513": "tcp", "@haldir-doctor": "unix"} {
		var listener net.Listener
		var err error
		m.ns.Do(t, func() { listener, err = net.Listen(network, address) })
		testenv.Must(t, err)
		defer listener.Close()
	}
	var messages net.PacketConn
	var err error
	m.ns.Do(t, func() { messages, err = net.ListenPacket("udp", ":9513") })
	testenv.Must(t, err)

	const taken = "another program has UDP port 9513"
	m.startAsMaster()
	m.awaitMaster(func(s api.Status) bool { return hasProblem(s, taken) && hasProblem(s, "127.0.0.1:9512") })
	testenv.Must(t, messages.Close())
	m.awaitMaster(func(s api.Status) bool { return !hasProblem(s, taken) })
}

// safeFolder returns a folder that only root can change, unlike the folders of tests.
func safeFolder(t *testing.T) string {
	t.Helper()
	folder, err := os.MkdirTemp("/var/lib", "haldir-test-")
	testenv.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	return folder
}

// Both programs are safe when haldir starts. Later another user owns them.
func TestUnsafeScriptStopsAndUnsafeCheckIsReported(t *testing.T) {
	m := newMachine(t)
	folder := safeFolder(t)
	script := filepath.Join(folder, "script")
	check := filepath.Join(folder, "check")
	for _, program := range []string{script, check} {
		writeFile(t, program, "#!/bin/sh\n: >\"$0.ran\"\n", 0o755)
	}
	m.appendConfig(fmt.Sprintf(`track = [
		{ script = [%q], user = "root", every = "100ms", timeout = "30s" },
		{ check = { type = "exec", port = 80, command = [%q], user = "root" }, every = "100ms", timeout = "30s" },
	]
	`, script, check))
	m.startAsMaster()

	for _, name := range []string{script, check, check + ".ran", folder} {
		testenv.Must(t, os.Chown(name, nobodyID, nobodyID))
	}
	m.awaitMaster(func(s api.Status) bool {
		return hasProblem(s, "not started: "+folder) && hasProblem(s, "as nobody instead of root: "+folder)
	})
	testenv.Must(t, os.Remove(script+".ran"))
	for range 3 {
		testenv.Must(t, os.Remove(check+".ran"))
		testenv.Await(t, "the check to run again", func() bool { return exists(check + ".ran") })
	}
	if exists(script + ".ran") {
		t.Error("the script has run")
	}
}

func TestUnsafeScriptWithoutRootStillFindsAFailure(t *testing.T) {
	m := newMachine(t)
	folder := safeFolder(t)
	testenv.Must(t, os.Chmod(folder, 0o755))
	script := filepath.Join(folder, "script")
	writeFile(t, script, "#!/bin/sh\n[ ! -e \"$0.dead\" ]\n", 0o755)
	m.appendConfig(fmt.Sprintf(`track = [{ script = [%q], weight = -10, every = "100ms", timeout = "30s" }]
	`, script))
	m.startAsMaster()

	testenv.Must(t, os.Chown(folder, nobodyID, nobodyID))
	writeFile(t, script+".dead", "", 0o644)
	m.awaitMaster(func(s api.Status) bool {
		return hasProblem(s, "a tracker runs an unsafe script: "+folder) && s.Routers[0].Trackers[0].State == "down"
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// test/scripts/test-install runs a pair with the drop-in.
func TestUnitsHaveFewRights(t *testing.T) {
	testenv.Long(t)
	analyze := testenv.Program(t, "systemd", "systemd-analyze")
	folder := t.TempDir()
	dropIns := filepath.Join(folder, "haldir.service.d")
	testenv.Must(t, os.Mkdir(dropIns, 0o755))
	writeFile(t, filepath.Join(dropIns, "hardening.conf"), testenv.Page(t, "etc/systemd/hardening.conf"), 0o644)
	tests := map[string]struct {
		threshold int // ten times the highest exposure that passes
		settings  []string
	}{
		"haldir.service":            {threshold: 45},
		"haldir-realserver.service": {threshold: 65, settings: []string{"CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW"}},
		"haldir-probe.service":      {threshold: 85, settings: []string{"DynamicUser=yes"}},
	}
	for name, test := range tests {
		unit := testenv.Page(t, "etc/systemd/"+name)
		for _, setting := range test.settings {
			if !strings.Contains(unit, "\n"+setting+"\n") {
				t.Errorf("%s lacks %s, which SECURITY.md describes", name, setting)
			}
		}
		path := filepath.Join(folder, name)
		writeFile(t, path, unit, 0o644)
		threshold := fmt.Sprint("--threshold=", test.threshold)
		if out, err := exec.Command(analyze, "security", "--offline=true", threshold, path).CombinedOutput(); err != nil {
			t.Errorf("%s: %v:\n%s", name, err, out)
		}
	}
}

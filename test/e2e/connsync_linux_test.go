package e2e

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The kernel binds the sync daemons to the interface and its address when they start. Both can change later.
func TestConnectionSyncFollowsItsInterface(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	m := newMachine(t)
	m.addLate()
	m.appendConfig(service + "[connection_sync]\ninterface = \"late\"\nid = 51\n")
	cmd, output := m.startDaemon()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output.String())
		}
	})
	m.awaitRouters(map[string]string{"edge": "master"})
	steps := []struct {
		what    string
		do      func()
		address string // of the interface, in reversed hexadecimal bytes
	}{
		{
			what:    "begun",
			do:      func() {},
			address: "016433C6",
		},
		{
			what: "the interface is made anew",
			do: func() {
				m.ip("link", "delete", "late")
				m.addLate()
			},
			address: "016433C6",
		},
		{
			what: "it has another address",
			do: func() {
				m.ip("address", "del", "198.51.100.1/24", "dev", "late")
				m.ip("address", "add", "198.51.100.9/24", "dev", "late")
			},
			address: "096433C6",
		},
	}
	for _, step := range steps {
		step.do()
		testenv.Await(m.t, step.what+": both daemons to be bound to it", func() bool {
			receiverBound := m.listensToSync("late")
			senderBound := strings.Contains(m.readProcNet("udp"), step.address+":")
			return receiverBound && senderBound
		})
	}
}

// listensToSync reports whether an interface has joined the multicast group of connection sync.
func (m *machine) listensToSync(name string) bool {
	m.t.Helper()
	// The line of an interface is followed by an indented line for each of its groups.
	const group = "510000E0" // 224.0.0.81, in reversed hexadecimal bytes
	interfaceLine := `(?m)^\d+\t` + name + ` .*\n`
	const otherGroups = `(\t.*\n)*`
	const groupLine = `\t+` + group + ` `
	joined := regexp.MustCompile(interfaceLine + otherGroups + groupLine)
	return joined.MatchString(m.readProcNet("igmp"))
}

// readProcNet reads a file in /proc/net of the machine.
func (m *machine) readProcNet(name string) string {
	m.t.Helper()
	var text []byte
	var err error
	m.ns.Do(m.t, func() { text, err = os.ReadFile("/proc/thread-self/net/" + name) })
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// advert is an advert as a peer receives it.
type advert struct {
	at       time.Time
	priority byte
}

// captureAdverts captures the adverts that the machine sends until the test ends.
func (m *machine) captureAdverts() <-chan advert {
	m.t.Helper()
	var conn *packet.Conn
	var err error
	m.ns.Do(m.t, func() {
		var link *net.Interface
		link, err = net.InterfaceByName("peer")
		if err == nil {
			conn, err = packet.Listen(link, packet.Raw, syscall.ETH_P_IP, nil)
		}
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = conn.Close() })
	seen := make(chan advert, 10000)
	go func() {
		const (
			ethernetHeader = 14
			minIPHeader    = 20
			protocolAt     = 9 // in the IP header
			priorityAt     = 2 // in the advert
			protocolVRRP   = 112
		)
		frame := make([]byte, 2000)
		for {
			n, _, err := conn.ReadFrom(frame)
			if err != nil {
				return
			}
			ip := frame[ethernetHeader:]
			hasPriority := n > ethernetHeader+minIPHeader+priorityAt
			if hasPriority && ip[protocolAt] == protocolVRRP {
				ipHeader := int(ip[0]&0x0f) * 4 // the field counts words of 4 bytes
				payload := ip[ipHeader:]
				seen <- advert{at: time.Now(), priority: payload[priorityAt]}
			}
		}
	}()
	return seen
}

// install replaces the file at path by a copy of this program.
func install(t *testing.T, path string) {
	t.Helper()
	from, err := os.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	_ = os.Remove(path)
	to, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		t.Fatal(err)
	}
	_, copyErr := io.Copy(to, from)
	closeErr := to.Close()
	if err := errors.Join(copyErr, closeErr); err != nil {
		t.Fatal(err)
	}
}

func TestUpgradeKeepsTheRoleAndABadOneChangesNothing(t *testing.T) {
	testenv.Long(t)
	m := newMachine(t)
	// Packages may keep versions side by side, with a link to the one in use.
	folder := t.TempDir()
	program := filepath.Join(folder, "haldir")
	install(t, filepath.Join(folder, "haldir-1"))
	if err := os.Symlink("haldir-1", program); err != nil {
		t.Fatal(err)
	}
	cmd, output := m.command(nil, m.runArgs(m.config)...)
	cmd.Path = program
	cmd.Args[0] = program
	m.ns.Do(t, func() {
		if err := cmd.Start(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	first := m.awaitMaster(anyStatus)
	adverts := m.captureAdverts()
	upgrade := func(args ...string) (int, string) {
		command := append([]string{"upgrade", "--run-dir", m.runDir}, args...)
		return m.run(nil, command...)
	}
	good, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	replace := func(path, text string) func() {
		return func() {
			_ = os.Remove(path)
			if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}
	restoreConfig := replace(m.config, string(good))
	self := fmt.Sprintf("/proc/%d/exe", os.Getpid())
	all := []string{"supervisor", "speaker", "director", "checker"}
	tests := []struct {
		name    string
		prepare func()
		status  int
		want    []string
		same    []string // the processes that must not have been replaced
	}{
		{
			name:    "a configuration that is refused",
			prepare: replace(m.config, string(good)+"colour = \"red\"\n"),
			status:  exitUsage,
			want:    []string{"refused, nothing was changed", program, m.config, "colour", "1 error in the configuration"},
			same:    all,
		},
		{
			name:    "no program",
			prepare: replace(program, "nonsense"),
			status:  exitUsage,
			want:    []string{"refused, nothing was changed", program, "exec format error"},
			same:    all,
		},
		{
			name: "a program that is too different",
			prepare: replace(program, "#!/bin/sh\n"+
				"[ $1 != internal-successor ] || shift 2\n"+
				"exec "+self+" internal-successor 0 \"$@\"\n"),
			status: exitUsage,
			want:   []string{"not compatible with the running ones", "haldir failover"},
			same:   all,
		},
		{
			name:    "a director that does not start",
			prepare: replace(program, "#!/bin/sh\n[ $1 = internal-successor ]\n"),
			status:  exitProblem,
			want:    []string{"is still running: the director process of the new program died: exit status 1"},
			same:    []string{"supervisor", "speaker"},
		},
		// This case must be the last, because haldir is still undoing it when the command ends.
		{
			name: "a speaker that does not start",
			prepare: replace(program, "#!/bin/sh\n"+
				"[ $1 != internal-speaker ] || exit 1\n"+
				"exec "+self+" \"$@\"\n"),
			status: exitProblem,
			want:   []string{"is still running: the speaker process of the new program died: exit status 1"},
			same:   []string{"supervisor"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			test.prepare()
			before := m.awaitPIDs()
			status, text := upgrade()
			if status != test.status {
				t.Errorf("exit status %d, want %d", status, test.status)
			}
			for _, part := range test.want {
				if !strings.Contains(text, part) {
					t.Errorf("the output %q lacks %q", text, part)
				}
			}
			restoreConfig()
			after := m.awaitPIDs()
			for _, role := range test.same {
				if after[role] != before[role] {
					t.Errorf("the %s is %d, was %d", role, after[role], before[role])
				}
			}
		})
	}

	install(t, program)
	before := m.awaitPIDs()
	status, text := upgrade("--json")
	var report daemon.UpgradeReport
	err = json.Unmarshal([]byte(text), &report)
	if err != nil || status != exitDone {
		t.Errorf("exit status %d, %v, %q, want a report", status, err, text)
	}
	if len(report.Changed) > 0 || report.Silent <= 0 {
		t.Errorf("report %q, want no changes, and a time of silence", text)
	}
	last := m.awaitMaster(func(s api.Status) bool { return s.UpgradeProblem == "" })
	onDisk, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	for role, pid := range pids(last) {
		samePID := pid == before[role]
		wantSamePID := role == "supervisor"
		if samePID != wantSamePID {
			t.Errorf("the %s is %d, was %d", role, pid, before[role])
		}
		running, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
		if err != nil || !os.SameFile(running, onDisk) {
			t.Errorf("the %s is not of the program on the disk (%v)", role, err)
		}
	}
	firstSince := first.Routers[0].Since
	lastSince := last.Routers[0].Since
	if !lastSince.Equal(firstSince) {
		t.Errorf("master since %v, before the upgrades since %v: the role has changed", lastSince, firstSince)
	}
	if reason := last.Routers[0].Reason; reason != string(vrrp.ReasonReplaced) {
		t.Errorf("master because of %q, want %q", reason, vrrp.ReasonReplaced)
	}
	status, events := m.run(nil, "events", "--run-dir", m.runDir)
	if status != exitDone || !strings.Contains(events, "director process replaced by an upgrade") {
		t.Errorf("events: exit status %d, %s; want that an upgrade ended the last director", status, events)
	}
	if n := m.vrrpSockets(); n != 1 {
		t.Errorf("%d VRRP sockets after the upgrade, want only that of the speaker", n)
	}
	now := time.Now()
	var seen []byte
	for a := range adverts {
		seen = append(seen, a.priority)
		if a.at.After(now) {
			break // the node still sends adverts after the upgrade
		}
	}
	if slices.Contains(seen, 0) {
		t.Errorf("adverts of priorities %v: this node has resigned", seen)
	}

	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	killTimer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	if err := cmd.Wait(); err != nil {
		t.Errorf("after the upgrades haldir ended with %v: %s", err, output)
	}
	if got := m.addresses(); !slices.Equal(got, []string{"192.0.2.1/24"}) {
		t.Errorf("after the end the addresses are %v", got)
	}
}

package cli_test

import (
	"strings"
	"testing"
)

func TestDrillProbeRejectsInvalidArguments(t *testing.T) {
	const key = "k3v7-x2aa-m5qe-7tbn"
	tests := []struct {
		args string
		want string
	}{
		{"nonsense", `"nonsense": expected the address of a service, such as`},
		{"192.0.2.100", "expected the address of a service"},
		{"tcp://192.0.2.100:25/path", "expected the address of a service"},
		{"ftp://192.0.2.100:21", "must be udp, tcp or http"},
		{"udp://192.0.2.100:53", "say what to send"},
		{"192.0.2.100:80 --rate 5000", "must be 1 to 1000"},
		{"192.0.2.100:80 --for 1h", "must be 0s to 10m"},
		{`192.0.2.100:25 --expect \q`, "invalid escape"},
		{"192.0.2.2 --key abc", "invalid key: expected the one"},
		{"192.0.2.2 --key-file /nowhere/key", "reading the drill key in /nowhere/key"},
		{"192.0.2.2 --key-file key --key " + key, "--key and --key-file cannot be used together"},
		{"192.0.2.2 --rate 3 --key " + key, "the drill decides what to send"},
		{"lvs1 --key " + key, `"lvs1": expected the address of a node`},
	}
	for _, c := range tests {
		args := strings.Fields("drill probe " + c.args)
		status, stdout, stderr := haldir(args...)
		if status != exitUsage || !strings.Contains(stderr, c.want) {
			t.Errorf("%s: status %d, %q, want %d and %q", c.args, status, stderr, exitUsage, c.want)
		}
		if stdout != "" {
			t.Errorf("%s: printed %q, want only an error", c.args, stdout)
		}
	}
}

package cli_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// zeroBackend returns its request as the result.
type zeroBackend struct {
	fixedBackend
	problem string
}

func (z zeroBackend) Zero(_ context.Context, r api.ZeroRequest) (api.ZeroResult, error) {
	if r.Service == "wbe" {
		return api.ZeroResult{}, fmt.Errorf("%w: there is no service \"wbe\"", api.ErrInvalid)
	}
	return api.ZeroResult{Services: []api.ZeroedService{
		{
			Service: r.Service,
			Listen:  "192.0.2.100:80",
			Before:  &api.Stats{Connections: 7, InPackets: 70, OutPackets: 60},
			Problem: z.problem,
		},
		{Service: r.Service, Listen: "[2001:db8::100]:80"},
	}}, nil
}

func TestZero(t *testing.T) {
	tests := []struct {
		problem string
		args    []string
		status  int
		stdout  string
		stderr  string
	}{
		{
			problem: "",
			args:    []string{"web"},
			status:  exitDone,
			stdout: "web at 192.0.2.100:80: 0, after 7 connections, 70 packets in and 60 out\n" +
				"web at [2001:db8::100]:80: not in the kernel of this node\n",
		},
		{
			problem: "it burns",
			args:    []string{"web"},
			status:  exitProblem,
			stdout:  "web at 192.0.2.100:80: it burns\nweb at [2001:db8::100]:80: not in the kernel of this node\n",
			stderr:  "haldir: not all counters were set to 0\n",
		},
		{
			problem: "",
			args:    []string{"wbe"},
			status:  exitUsage,
			stderr:  "haldir: invalid request: there is no service \"wbe\"\n",
		},
	}
	for _, c := range tests {
		dir := serveBackend(t, zeroBackend{problem: c.problem})
		args := append([]string{"zero", "--run-dir", dir}, c.args...)
		status, stdout, stderr := haldir(args...)
		if status != c.status || stdout != c.stdout || stderr != c.stderr {
			t.Errorf("zero %v with problem %q: status %d, %q, %q; want %d, %q, %q",
				c.args, c.problem, status, stdout, stderr, c.status, c.stdout, c.stderr)
		}
	}
}

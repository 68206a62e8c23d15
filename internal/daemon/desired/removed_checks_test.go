package desired

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// removeSecond returns the inputs after a reload that removes the second server and changes the check of the service.
func removeSecond(change func(*config.Config)) Inputs {
	old := configtest.Pair("lvs1")
	next := configtest.Pair("lvs1")
	old.Services[0].Pool.Drain = time.Minute
	change(old)
	change(next)
	next.Services[0].Real = next.Services[0].Real[:1]
	next.Services[0].Checks[0].Port = 81
	next.Secrets = nil
	in := Inputs{
		Config: old,
		Probes: NewProbes(old),
		Roles:  edgeRole(asMaster),
		Health: map[string]healthcheck.Verdict{},
	}
	for _, t := range in.Probes.Targets {
		in.Health[t.ID] = healthcheck.Verdict{Status: healthcheck.Up}
	}
	oldTable := Compute(in).Table
	in.Removed = in.Probes.Removed(oldTable, old, next, in.Roles, in.Now)
	in.Config = next
	in.Probes = NewProbes(next, in.Removed...)
	return in
}

func TestRemovedServerLeavesWhenItsOldCheckFails(t *testing.T) {
	tests := map[string]struct {
		change  func(*config.Config)
		checked string // the ID of the removed server's target; empty if it is not checked
		paths   int
	}{
		"a plain check": {
			change:  func(*config.Config) {},
			checked: configtest.Web2,
		},
		"through the virtual address": {
			change:  func(c *config.Config) { c.Services[0].Checks[0].ThroughVIP = true },
			checked: "tcp 192.0.2.100:80 via 192.0.2.12:80",
			paths:   2,
		},
		"quiesce": {
			change: func(c *config.Config) { c.Services[0].Pool.OnFailure = "quiesce" },
		},
	}
	for name, c := range tests {
		in := removeSecond(c.change)
		_, left, _ := in.ComputeNext(nil)
		if len(left) != 1 {
			t.Fatalf("%s: %d servers drain, want 1", name, len(left))
		}
		if len(in.Probes.Paths) != c.paths {
			t.Fatalf("%s: the paths are %v, want %d", name, in.Probes.Paths, c.paths)
		}
		isChecked := c.checked != ""
		if in.Probes.Has(c.checked) != isChecked {
			t.Fatalf("%s: the checks are %v, want %q", name, in.Probes.Users, c.checked)
		}
		for id := range in.Health {
			in.Health[id] = healthcheck.Verdict{Status: healthcheck.Down}
		}
		_, left, _ = in.ComputeNext(nil)
		drainEnded := len(left) == 0
		if drainEnded != isChecked {
			t.Errorf("%s: %d servers drain after the failure", name, len(left))
		}
	}
}

func TestSecretOfRemovedServerIsUsedButNotSaved(t *testing.T) {
	in := removeSecond(func(c *config.Config) {
		c.Secrets = secret.Values{"PLACEHOLDER": "s3cret"}
		c.Services[0].Checks[0].Options = `{"send":"PLACEHOLDER"}`
	})
	withSecret := func(t healthcheck.Target) bool {
		return t.ID == configtest.Web2 && t.Options == `{"send":"s3cret"}` && t.Secret
	}
	if !slices.ContainsFunc(in.Probes.Targets, withSecret) {
		t.Error("the removed server is not checked with its secret")
	}
	saved, err := json.Marshal(in.Removed)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(saved), "s3cret") {
		t.Fatalf("the secret is saved: %s", saved)
	}
	var loaded []RemovedDest
	if err := json.Unmarshal(saved, &loaded); err != nil {
		t.Fatalf("saved as %s: %v", saved, err)
	}
	afterRestart := NewProbes(in.Config, loaded...)
	if afterRestart.Has(configtest.Web2) {
		t.Error("the next process checks the server without the secret")
	}
}

// Without accept_local, the check would fail on a healthy server and cut its connections.
func TestRemovedServerIsNotCheckedWithoutTheKernelParameter(t *testing.T) {
	old := throughVIP("dr")
	old.Services[0].Pool.Drain = time.Minute
	next := throughVIP("dr")
	next.Services = nil
	p := NewProbes(old)
	was := Compute(Inputs{Config: old, Roles: master(), Health: up(ids(p)...)}).Table
	removed := p.Removed(was, old, next, master(), noon)
	if got := ids(NewProbes(next, removed...)); len(removed) != 2 || len(got) > 0 {
		t.Errorf("%d servers drain with the checks %q, want 2 without any", len(removed), got)
	}
}

func TestRemovedServerSharesItsCheckWithAnotherService(t *testing.T) {
	removed := removeSecond(func(*config.Config) {}).Removed
	c := configtest.Pair("lvs1")
	c.Services[0].Name = "other"
	want := []string{configtest.Web1, configtest.Web2}
	if got := ids(NewProbes(c, removed...)); !slices.Equal(got, want) {
		t.Errorf("targets %q, want %q", got, want)
	}
}

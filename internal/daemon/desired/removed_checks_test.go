package desired

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/vrrp"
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
		Roles:  map[string]Role{"edge": {State: vrrp.Master, Decided: true}},
		Health: map[string]healthcheck.Verdict{},
	}
	for _, t := range in.Probes.Targets {
		in.Health[t.ID] = healthcheck.Verdict{Status: healthcheck.Up}
	}
	in.Removed = in.Probes.Removed(Compute(in).Table, old, next, in.Roles, in.Now)
	in.Config = next
	in.Probes = NewProbes(next, in.Removed...)
	return in
}

func TestRemovedServerLeavesWhenItsOldCheckFails(t *testing.T) {
	tests := map[string]struct {
		change  func(*config.Config)
		checked string
		paths   int
	}{
		"a plain check": {func(*config.Config) {}, configtest.Web2, 0},
		"through the virtual address": {
			func(c *config.Config) { c.Services[0].Checks[0].ThroughVIP = true },
			"tcp 192.0.2.100:80 via 192.0.2.12:80", 2,
		},
		"quiesce": {func(c *config.Config) { c.Services[0].Pool.OnFailure = "quiesce" }, "", 0},
	}
	for name, c := range tests {
		in := removeSecond(c.change)
		_, left, _ := in.ComputeNext(nil)
		if len(left) != 1 || len(in.Probes.Paths) != c.paths || in.Probes.Has(c.checked) != (c.checked != "") {
			t.Fatalf("%s: %d servers drain, with the checks %v and the paths %v",
				name, len(left), in.Probes.Users, in.Probes.Paths)
		}
		for id := range in.Health {
			in.Health[id] = healthcheck.Verdict{Status: healthcheck.Down}
		}
		if _, left, _ := in.ComputeNext(nil); (len(left) == 0) != (c.checked != "") {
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
		return t.ID == configtest.Web2 && t.Options == `{"send":"s3cret"}`
	}
	if !slices.ContainsFunc(in.Probes.Targets, withSecret) {
		t.Error("the removed server is not checked with its secret")
	}
	saved, err := json.Marshal(in.Removed)
	var loaded []RemovedDest
	if err != nil || strings.Contains(string(saved), "s3cret") || json.Unmarshal(saved, &loaded) != nil {
		t.Fatalf("saved as %s: %v", saved, err)
	}
	if NewProbes(in.Config, loaded...).Has(configtest.Web2) {
		t.Error("the next process checks the server without the secret")
	}
}

package load

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestRouterThatFollowsALeaderDoesNotPreempt(t *testing.T) {
	const tracker = "track = [{ check = { port = 6379 }, leader = true }]\n"
	const router = `[[vrrp]]
name = 'a'
interface = 'eth0'
router_id = 1
addresses = ['192.0.2.100/24']
`
	const group = `[[vrrp]]
name = 'b'
interface = 'eth0'
router_id = 2
addresses = ['192.0.2.101/24']
[[sync_group]]
name = 'g'
members = ['a', 'b']
`
	read := func(keys string) *config.Config {
		t.Helper()
		c, err := Texts(oneFile(router+keys), testHost())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	tests := []struct {
		keys    string
		preempt bool
		warning string
	}{
		{keys: "", preempt: true},
		{keys: tracker},
		{keys: group + tracker},
		{keys: tracker + "preempt = false"},
		{keys: tracker + "preempt = true", preempt: true, warning: "writes get lost"},
		{keys: tracker + "priority = { lvs1 = 255, lvs2 = 100 }", warning: "255 always preempts"},
		{keys: tracker + "preempt_delay = '5s'", warning: "no effect"},
	}
	for _, test := range tests {
		c := read(test.keys)
		if got := c.Routers()[0].Preempt; got != test.preempt {
			t.Errorf("%q: preempt is %v", test.keys, got)
		}
		if got := c.Warnings.Error(); !matchesMessage(got, test.warning) {
			t.Errorf("%q: warnings %q, want %q", test.keys, got, test.warning)
		}
	}

	unset := read(tracker)
	set := read(tracker + "preempt = true")
	if unset.Digest() != set.Digest() {
		t.Error("the digest differs from that of the last release, which counts the default as preempt = true")
	}
	const advice = "preempt = false"
	if got := set.Warnings.Error(); !matchesMessage(got, advice) {
		t.Errorf("warnings %q, want the advice %q", got, advice)
	}
	if read(tracker+advice).Digest() == set.Digest() {
		t.Error("the digest does not show that only one node has followed the advice")
	}
	got := Changes(unset, set)
	if !slices.Equal(got, []string{`virtual router "a": preempt: false -> true`}) {
		t.Errorf("a reload reports %q", got)
	}
}

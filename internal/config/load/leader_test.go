package load

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestRouterThatFollowsALeaderDoesNotPreempt(t *testing.T) {
	const tracker = "track = [{ check = { port = 6379 }, leader = true }]\n"
	const group = "[[vrrp]]\nname = 'b'\ninterface = 'eth0'\nrouter_id = 2\naddresses = ['192.0.2.101/24']\n" +
		"[[sync_group]]\nname = 'g'\nmembers = ['a', 'b']\n"
	read := func(keys string) *config.Config {
		t.Helper()
		text := "[[vrrp]]\nname = 'a'\ninterface = 'eth0'\nrouter_id = 1\naddresses = ['192.0.2.100/24']\n" + keys
		c, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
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
		{"", true, ""},
		{tracker, false, ""},
		{group + tracker, false, ""},
		{tracker + "preempt = false", false, ""},
		{tracker + "preempt = true", true, "writes get lost"},
		{tracker + "priority = { lvs1 = 255, lvs2 = 100 }", false, "255 always preempts"},
		{tracker + "preempt_delay = '5s'", false, "no effect"},
	}
	for _, test := range tests {
		c := read(test.keys)
		if got := c.Routers()[0].Preempt; got != test.preempt {
			t.Errorf("%q: preempt is %v", test.keys, got)
		}
		if got := c.Warnings.Error(); !strings.Contains(got, test.warning) || (got == "") != (test.warning == "") {
			t.Errorf("%q: warnings %q, want %q", test.keys, got, test.warning)
		}
	}

	unset := read(tracker)
	set := read(tracker + "preempt = true")
	if unset.Digest() != set.Digest() {
		t.Error("the digest differs from that of 0.4.0, whose default is preempt = true")
	}
	got := Changes(unset, set)
	if !slices.Equal(got, []string{`virtual router "a": preempt: false -> true`}) {
		t.Errorf("a reload reports %q", got)
	}
}

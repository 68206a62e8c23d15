package load

import (
	"strings"
	"testing"
)

// searchedProcess must return a name only if a process tracker for that name finds the same processes as the
// command.
func TestSearchedProcess(t *testing.T) {
	tests := map[string]string{
		"killall -0 haproxy":     "haproxy",
		"/usr/bin/pidof haproxy": "haproxy",
		"pgrep -x haproxy":       "haproxy",
		"pgrep mysql":            "",
		"pgrep -f haproxy":       "",
		"killall haproxy":        "",
		"pidof":                  "",
	}
	for command, want := range tests {
		if got := searchedProcess(strings.Fields(command)); got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

func TestTrackerOfAUnitIsWarnedOf(t *testing.T) {
	for process, want := range map[string]bool{"haproxy": true, "sshd": false} {
		text := `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
units = ["haproxy.service"]
track = [{ process = "` + process + `" }]
`
		c, err := Texts(oneFile(text), testHost())
		if err != nil {
			t.Fatal(err)
		}
		got := c.Warnings.Error()
		warned := strings.Contains(got, "haproxy runs only on the master")
		if warned != want {
			t.Errorf("with a tracker of %s: %s", process, got)
		}
	}
}

func TestSchedulerThatKeepsChoosingAFailedServerIsWarnedOf(t *testing.T) {
	const service = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
[[service]]
name = "cache"
listen = ["192.0.2.100:80"]
check = { type = "ping" }
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`
	tests := map[string]bool{
		`scheduler = "dh"; on_failure = "drain"`:                   true,
		`scheduler = "dh"; on_failure = "quiesce"`:                 true,
		`scheduler = "dh"; on_failure = "drain"; drain = "0s"`:     false,
		`scheduler = "dh"; on_failure = "drain"; protocol = "udp"`: false,
		`scheduler = "dh"; on_failure = "remove"`:                  false,
		`scheduler = "lblc"; on_failure = "drain"`:                 false,
		`scheduler = "sh"; on_failure = "drain"`:                   false,
	}
	for keys, want := range tests {
		c, err := Texts(oneFile(service+strings.ReplaceAll(keys, "; ", "\n")), testHost())
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Warnings.Error(); strings.Contains(got, "new clients are refused") != want {
			t.Errorf("with %s, the warnings are %q", keys, got)
		}
	}
}

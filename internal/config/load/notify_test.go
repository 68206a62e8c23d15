package load

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// notified has a group of two routers. ROUTER and GROUP stand for further keys.
const notified = `[[vrrp]]
name = "a"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
ROUTER

[[vrrp]]
name = "b"
interface = "eth0"
router_id = 52
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.101/24"]

[[sync_group]]
name = "both"
members = ["a", "b"]
GROUP
`

// All hooks are checked, with their arguments and their user.
func TestHookProgramsAreChecked(t *testing.T) {
	tests := []struct{ name, router, group, want string }{
		{
			name:   "router",
			router: `notify = { any = ["/bin/bash", "/home/ops/x.sh"], user = "root" }`,
			want:   "[/bin/bash /home/ops/x.sh] as root",
		},
		{
			name:   "router with a URL",
			router: `notify = { master = { command = ["/x"], url = "http://host" } }`,
			want:   "[/x] as nobody",
		},
		{
			name:  "group",
			group: `notify = { stop = ["/x", "y"] }`,
			want:  "[/x y] as nobody",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var asked []string
			opt := testHost()
			opt.Program = func(command []string, user string) error {
				asked = append(asked, fmt.Sprintf("%v as %s", command, user))
				return fmt.Errorf("/home: it belongs to user 1000")
			}
			text := strings.NewReplacer("ROUTER", test.router, "GROUP", test.group).Replace(notified)
			c, err := tryLoadText(t, text, opt)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(asked, []string{test.want}) {
				t.Errorf("asked about %q, want %q", asked, test.want)
			}
			if !strings.Contains(c.Faults.Error(), "/home: it belongs to user 1000") {
				t.Errorf("faults %v, want the reason", c.Faults)
			}
		})
	}
}

package render

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestColumnsThatDontFitMoveBelowTheirRow(t *testing.T) {
	nodes := newTable("", append([]string{"ROUTER", "VIP"}, nodeColumns...)...)
	nodes.add("", "2001:db8::100", "web1", "master", "150", "3h", "")
	nodes.add("", "", "web2", "backup (can't serve)", "1 (normally 100)", "9s", "haproxy is down")
	for width, want := range map[int]string{
		0: `
VIP            NODE  ROLE                  PRIORITY          FOR  NOTE
2001:db8::100  web1  master                150               3h
               web2  backup (can't serve)  1 (normally 100)  9s   haproxy is down
`,
		70: `
VIP            NODE  ROLE                  PRIORITY          FOR
2001:db8::100  web1  master                150               3h
               web2  backup (can't serve)  1 (normally 100)  9s
                                           haproxy is down
`,
		50: `
VIP            NODE  ROLE
2001:db8::100  web1  master
                     priority 150, for 3h
               web2  backup (can't serve)
                     priority 1 (normally 100),
                     for 9s, haproxy is down
`,
	} {
		got := nodes.text(Paint{Width: width})
		if diff := cmp.Diff(want, "\n"+got); diff != "" {
			t.Errorf("at width %d (-want +got):\n%s", width, diff)
		}
		if width > 0 && Fit(got, width) != got {
			t.Errorf("at width %d, the terminal wraps the table again:\n%s", width, Fit(got, width))
		}
	}
}

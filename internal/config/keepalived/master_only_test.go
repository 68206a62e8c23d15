package keepalived

import (
	"strings"
	"testing"
)

func TestTrackedServerThatRunsOnlyOnTheMasterIsReported(t *testing.T) {
	const (
		role   = "notify /opt/role"
		starts = `notify_master "/bin/systemctl start nginx"`
	)
	tests := []struct {
		name, hooks, script string
		want                bool
	}{
		{"started by a command", starts, "", true},
		{"started by a script", role, "[ $3 = MASTER ] && service nginx start", true},
		{"stopped by a script", role, "MASTER) nginx;;\n*) nginx -s stop;;", true},
		{"killed through a shell", `notify_backup "/bin/sh /opt/role"`, "killall nginx", true},
		{"started by both roles", starts + "\nnotify_backup /opt/role", "systemctl start nginx", false},
		{"started twice by a script", role, "MASTER) service nginx start;;\nBACKUP) service nginx start;;", false},
		{"restarted", role, "systemctl restart nginx", false},
		{"signalled", role, "killall -0 nginx && killall -HUP nginx", false},
		{"in a message", role, `logger "the nginx pair is $3"`, false},
		{"in a comment", role, "# systemctl stop nginx", false},
		{"a different server", role, "systemctl stop dhcpd", false},
		{"stopped with keepalived", "notify_stop /opt/role", "systemctl stop nginx", false},
	}
	for _, test := range tests {
		file := withLines(trackedBy("killall -0 nginx"), test.hooks)
		_, report := imported(t, file, map[string]string{"/opt/role": test.script, "/bin/systemctl": ""})
		if strings.Contains(report, "nginx: is tracked, and a notify program") != test.want {
			t.Errorf("%s: the report is\n%s", test.name, report)
		}
	}
}

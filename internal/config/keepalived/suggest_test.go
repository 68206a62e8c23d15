package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestProxyIsSuggestedButNotWritten(t *testing.T) {
	const line = `proxy = { process = "nginx", ports = [80, 443] }`
	for command, want := range map[string]bool{
		"/bin/killall -0 nginx": true, "/bin/check_nginx.sh": true, "/bin/killall -0 mysqld": false,
	} {
		program, _, _ := strings.Cut(command, " ")
		files := fstest.MapFS{"keepalived.conf": {Data: []byte(trackedBy(command))}, program[1:]: {Mode: 0o755}}
		result, err := Import(files, []Source{{Node: "lvs1", Path: "/keepalived.conf"}, {Node: "lvs2", Priority: 90}})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(result.Advice, line) != want || strings.Contains(result.Text, "proxy =") {
			t.Errorf("%s: the advice is %q, and the config\n%s", command, result.Advice, result.Text)
		}
	}
}

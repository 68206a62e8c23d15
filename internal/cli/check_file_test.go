package cli_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A typo in an interface name does not prevent a start, so haldir check has to find it.
func TestCheckWarnsOfMissingInterface(t *testing.T) {
	withTypo := strings.Replace(router, `"lo"`, `"lp"`, 1)
	path := writeConfig(t, withTypo)
	const want = `this host has no interface "lp"`
	status, out, errs := haldir("check", "-c", path, "--node", "lvs1")
	warns := strings.HasPrefix(out, "warning: ") && strings.Contains(out, want)
	if status != exitDone || !warns {
		t.Errorf("exit status %d, %q, %q; want a warning", status, out, errs)
	}
	if !strings.Contains(out, `did you mean "lo`) {
		t.Errorf("%q does not suggest lo", out)
	}
	status, out, errs = haldir("check", "-c", path, "--node", "lvs1", "--director")
	if status != exitUsage || !strings.Contains(errs, want) {
		t.Errorf("with --director: exit status %d, %q, %q; want an error", status, out, errs)
	}
	status, out, _ = haldir("check", "-c", path, "--node", "rs1")
	if status != exitDone || strings.Contains(out, "warning") {
		t.Errorf("on a real server: exit status %d, %q; want no warning", status, out)
	}
	const notANode = `This host, "rs1", is not a node: priority lists only lvs1`
	if !strings.Contains(out, notANode) || !strings.Contains(out, "haldir won't start here") {
		t.Errorf("on a real server: %q lacks the note that this host is not a node", out)
	}
	path = writeConfig(t, router)
	status, out, errs = haldir("check", "-c", path, "--node", "rs1", "--director")
	if status != exitUsage || !strings.Contains(errs, `this node, "rs1", isn't listed in priority`) {
		t.Errorf("on a real server with --director: exit status %d, %q, %q; want an error", status, out, errs)
	}
}

func TestCheckDoesNotSuggestATypoInPriority(t *testing.T) {
	path := writeConfig(t, strings.Replace(router, "lvs1", "lsv1", 1))
	_, _, errs := haldir("check", "-c", path, "--node", "lvs1", "--director")
	if strings.Contains(errs, "did you mean") || !strings.Contains(errs, `"lsv1" looks similar`) {
		t.Errorf("the error is %q", errs)
	}
}

// Ansible checks a file under a temporary name before it installs it.
func TestCheckFileBeforeItIsInstalled(t *testing.T) {
	folder := t.TempDir()
	main := filepath.Join(folder, "haldir.toml")
	candidate := filepath.Join(folder, ".ansible_tmp1234")
	err := errors.Join(
		os.WriteFile(main, []byte(router), 0o600),
		os.WriteFile(candidate, []byte("[[service]]\n"), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		args string
		code int
		want string
	}{
		{"--as conf.d/web.toml " + candidate, exitUsage, "conf.d/web.toml:1:1"},
		{"--as haldir.toml " + main, exitDone, "The configuration is valid"},
		{"--as web.toml " + main, exitUsage, "is not read with"},
		{"--as haldir.toml", exitUsage, "needs the file to check"},
	}
	for _, c := range tests {
		args := []string{"check", "--node", "lvs1", "-c", main}
		args = append(args, strings.Fields(c.args)...)
		status, out, errs := haldir(args...)
		if status != c.code || !strings.Contains(out+errs, c.want) {
			t.Errorf("%s: exit status %d, %s%s; want %q", c.args, status, out, errs, c.want)
		}
	}
}

func TestCheckNamesServiceThatTheMasterCannotTest(t *testing.T) {
	const web = `[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = %q
real = [{ address = "192.0.2.11" }]
`
	for forward, wantNamed := range map[string]bool{"dr": true, "tun": true, "snat": false} {
		text := router + fmt.Sprintf(web, forward)
		path := writeConfig(t, text)
		status, out, errs := haldir("check", "-c", path, "--node", "lvs1")
		named := strings.Contains(out, `Test service "web" from a client: with `+forward)
		if status != exitDone || named != wantNamed {
			t.Errorf("%s: exit status %d, %s%s", forward, status, out, errs)
		}
	}
}

func TestCheckNamesThePortOfClientsIfOnlyTheCheckHasOne(t *testing.T) {
	const web = `[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = %q
real = [{ address = %q }]
check = [%s]
`
	const hint = `Service "web" sends clients to port 80, but checks port 8080. To send clients to that port too, ` +
		`set address = "10.1.0.11:8080".`
	tests := []struct {
		forward, real, checks string
		wantHint              bool
	}{
		{"nat", "10.1.0.11", `{ port = 8080 }`, true},
		{"snat", "10.1.0.11", `{ port = 8080 }, { type = "ping" }`, true},
		{"nat", "10.1.0.11:8080", `{ port = 8080 }`, false},
		{"nat", "10.1.0.11", `{ port = 80 }`, false},
		{"nat", "10.1.0.11", `{ port = 8080 }, { type = "tcp" }`, false},
		{"nat", "10.1.0.11", `{ type = "agent", port = 8080 }`, false},
		{"dr", "192.0.2.11", `{ port = 8080 }`, false},
	}
	for _, test := range tests {
		path := writeConfig(t, router+fmt.Sprintf(web, test.forward, test.real, test.checks))
		status, out, errs := haldir("check", "-c", path, "--node", "lvs1")
		hinted := strings.Contains(out, "but checks port")
		right := hinted == test.wantHint && hinted == strings.Contains(out, hint)
		if status != exitDone || !right || strings.Contains(errs, "8080") {
			t.Errorf("%+v: exit status %d, %s%s", test, status, out, errs)
		}
	}
}

package notify

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A process reads the variables only once, so the request comes from a second process.
func TestPostUsesTheProxyOfTheEnvironment(t *testing.T) {
	const (
		hook   = "http://hooks.invalid/token"
		inside = "HALDIR_TEST_BEHIND_PROXY" // set in the second process
	)
	if os.Getenv(inside) != "" {
		testenv.Must(t, Post(t.Context(), hook, nil))
		got := proxyVariables()
		if !slices.Contains(got, "no_proxy=example.org") || len(got) != 2 {
			t.Errorf("programs get %q", got)
		}
		return
	}
	asked := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked <- r.RequestURI
	}))
	defer proxy.Close()
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = []string{inside + "=1", "http_proxy=" + proxy.URL, "no_proxy=example.org"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if got := <-asked; got != hook {
		t.Errorf("the proxy was asked for %s", got)
	}
}

// queueingPostfix is the main.cf of a server that keeps all mail in its hold queue.
const queueingPostfix = `compatibility_level = 3.6
myhostname = web2.example.org
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
alias_maps =
smtpd_peername_lookup = no
header_checks = static:HOLD
`

// The program of docs/notify.md runs as haldir runs it in the sandbox, where the setgid bit of postdrop has no effect.
// Its mail must then be in the queue of Postfix, also if the unit sets a proxy.
func TestMailProgramQueuesItsMail(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "postfix", "postfix")
	testenv.Program(t, "curl", "curl")
	m := testenv.NewMachine(t, testenv.NewNetns(t), "/var/spool/postfix", "/var/lib/postfix", "/etc/postfix")
	m.Write(t, "/etc/postfix/main.cf", queueingPostfix, 0o644)
	m.Write(t, "/run/mail", testenv.Commands(t, "docs/notify.md", "Subject:"), 0o755)
	m.Run(t, "ip link set lo up; postfix start")

	e := verdictEvent(Subject{Name: "edge", Topic: Verdict}, pairverdict.Change{Verdict: pairverdict.Verdict{
		State:  api.PairNotServed,
		Text:   "Not served: no node holds 192.0.2.100.",
		Remedy: "start it",
	}})
	e.Node = "web2"
	const deadProxy = "http://127.0.0.1:1"
	env := append(e.environment(), "http_proxy="+deadProxy, "https_proxy="+deadProxy, "all_proxy="+deadProxy)
	sandbox := []string{"setpriv", "--no-new-privs", "--reuid=nobody", "--regid=nogroup", "--clear-groups"}
	args := slices.Concat([]string{"/usr/bin/env"}, m.Enter(), sandbox, []string{"/run/mail"})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	got, err := script.Run(ctx, script.Command{Args: args, Env: env, User: "root"})
	if err != nil || got.Exit != 0 {
		t.Fatalf("%v, status %d: %s", err, got.Exit, got.Output)
	}
	mail := m.Run(t, "postcat /var/spool/postfix/hold/*")
	const subject = "Subject: Not served: no node holds 192.0.2.100. Since 00:00:00 UTC. Sent by web2. Remedy: start it"
	for _, want := range []string{"recipient: ops@example.org", subject} {
		if !strings.Contains(mail, want) {
			t.Errorf("no %q in\n%s", want, mail)
		}
	}
}

package notify

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/script"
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

// The program of docs/notify.md runs as haldir runs it. Its mail must then be in the queue of Postfix.
func TestMailProgramQueuesItsMail(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "postfix", "postfix")
	m := testenv.NewMachine(t, testenv.NewNetns(t), "/var/spool/postfix", "/etc/postfix")
	program := testenv.Commands(t, "docs/notify.md", "sendmail")
	setup := "echo 'myhostname = web2.example.org' >/etc/postfix/main.cf; " +
		"cat >/run/mail <<'END'\n" + program + "END\n" +
		"chmod 755 /run/mail"
	m.Run(t, setup)
	e := Event{Subject: Subject{Name: "edge"}, Node: "web2", State: Master, Reason: "master silent"}
	mailAsNobody := []string{"setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "/run/mail"}
	args := slices.Concat([]string{"/usr/bin/env"}, m.Enter(), mailAsNobody)
	command := script.Command{Args: args, Env: e.environment(), User: "root"}
	got, err := script.Run(t.Context(), command)
	if err != nil || got.Exit != 0 {
		t.Fatalf("%v, status %d: %s", err, got.Exit, got.Output)
	}
	mail := m.Run(t, "postcat /var/spool/postfix/maildrop/*")
	for _, want := range []string{"To: ops@example.org", "Subject: web2: edge is master (master silent)"} {
		if !strings.Contains(mail, want) {
			t.Errorf("no %q in\n%s", want, mail)
		}
	}
}

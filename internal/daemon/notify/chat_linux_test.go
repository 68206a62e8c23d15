package notify

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestChatProgramQuotesItsTextAndReadsTheAnswer(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	testenv.Program(t, "curl", "curl")
	testenv.Program(t, "jq", "jq")
	program := testenv.Commands(t, "docs/notify.md", "msgtype")
	const text = "\"}} \\n $(id) `id` %s 维护 "
	tests := []struct {
		status int
		answer string
		fails  bool
		says   string
	}{
		{status: 200, answer: `{"errcode": 0}`},
		{status: 200, answer: `{"errcode": 1, "errmsg": "wrong token"}`, fails: true, says: "wrong token"},
		{status: 200, answer: "<html>", fails: true},
		{status: 404, fails: true, says: "404"},
	}
	for _, test := range tests {
		var got struct{ Text struct{ Content string } }
		chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
				t.Error(err)
			}
			w.WriteHeader(test.status)
			io.WriteString(w, test.answer)
		}))
		cmd := exec.CommandContext(t.Context(), "sh", "-c", program, "haldir-chat", chat.URL)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HALDIR_TEXT=" + text + "<@all>"}
		out, err := cmd.CombinedOutput()
		chat.Close()
		if failed := err != nil; failed != test.fails || !strings.Contains(string(out), test.says) {
			t.Errorf("%+v: %v: %s", test, err, out)
		}
		if got.Text.Content != text+"< @all>" {
			t.Errorf("the chat shows %q", got.Text.Content)
		}
	}
}

func TestPagingProgramSkipsOnlyAHarmlessMaintenance(t *testing.T) {
	program := testenv.Commands(t, "docs/notify.md", "HALDIR_CAUSE")
	tests := []struct {
		state api.PairState
		cause api.Cause
		want  string
	}{
		{api.PairNotRedundant, api.CauseMaintenance, ""},
		{api.PairNotRedundant, api.CauseTracker, "paged\n"},
		{api.PairNotServed, api.CauseMaintenance, "paged\n"},
		{api.PairOK, "", "paged\n"},
	}
	for _, test := range tests {
		verdict := pairverdict.Verdict{State: test.state, Cause: pairverdict.Cause{Name: test.cause}}
		e := verdictEvent(Subject{Topic: Verdict}, pairverdict.Change{Verdict: verdict})
		cmd := exec.CommandContext(t.Context(), "sh", "-c", program, "haldir-unless-planned", "sh", "-c", "echo paged")
		cmd.Env = append(e.environment(), "PATH="+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != test.want {
			t.Errorf("%+v: %q, %v", test, out, err)
		}
	}
}

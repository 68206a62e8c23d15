package cli_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestAFailureWithJSONPrintsOneObject(t *testing.T) {
	nowhere := t.TempDir()
	for want, args := range map[string][]string{
		"haldir is not running": {"status", "--run-dir", nowhere},
		"no such file":          {"check", "-c", nowhere + "/none.toml"},
		"unknown flag: --fast":  {"failover", "--fast"},
		"missing argument":      {"drain"},
	} {
		textStatus, _, textError := haldir(args...)
		status, stdout, stderr := haldir(slices.Concat(args, []string{"--json"})...)
		var failure map[string]string
		if err := json.Unmarshal([]byte(stdout), &failure); err != nil || !strings.Contains(failure["error"], want) {
			t.Errorf("%s: printed %q, want the error %q", args, stdout, want)
		}
		if status == exitDone || status != textStatus || stderr != textError {
			t.Errorf("%s: status %d and %q, but without --json %d and %q", args, status, stderr, textStatus, textError)
		}
	}
}

func TestAResultIsNotFollowedByAnErrorObject(t *testing.T) {
	_, stdout, _ := haldir("check", "-c", writeConfig(t, "wrong = 1\n"), "--json")
	if !json.Valid([]byte(stdout)) || !strings.Contains(stdout, `"right": false`) {
		t.Errorf("printed %q, want only the report", stdout)
	}
}

func TestAFailureWithoutJSONPrintsNothing(t *testing.T) {
	for _, args := range [][]string{{"drain"}, {"drain", "--json=false"}, {"weight", "--", "--json"}} {
		if status, stdout, _ := haldir(args...); status != exitUsage || stdout != "" {
			t.Errorf("%s: status %d, printed %q", args, status, stdout)
		}
	}
}

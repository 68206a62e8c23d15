package cli_test

import (
	"strings"
	"testing"
)

func TestWordsOfOtherToolsAreErrorsWithAHint(t *testing.T) {
	tests := map[string][]string{
		"systemctl restart haldir":               {"restart"},
		"haldir failover":                        {"handover", "switchover web", "takeover", "move", "promote"},
		"haldir maintenance on":                  {"standby"},
		"haldir maintenance off":                 {"unstandby"},
		"haldir status":                          {"list", "show", "dump", "-Ln", "--list"},
		"haldir check FILE":                      {"-t", "-c -f haldir.toml", "validate", "configtest", "config"},
		"haldir events, or journalctl -u haldir": {"log", "logs", "logs -f", "history"},
	}
	for want, lines := range tests {
		for _, line := range lines {
			got, stdout, stderr := haldir(strings.Fields(line)...)
			if got != exitUsage || stdout != "" || !strings.Contains(stderr, ": use "+want) {
				t.Errorf("haldir %s: exit status %d, %q, %q; want a hint of %s", line, got, stdout, stderr, want)
			}
		}
	}
}

func TestWordsAfterACommandGetNoHint(t *testing.T) {
	for _, line := range []string{"realserver show", "events -t"} {
		if _, _, stderr := haldir(strings.Fields(line)...); strings.Contains(stderr, ": use ") {
			t.Errorf("haldir %s: %q", line, stderr)
		}
	}
}

func TestCheckOfAKeepalivedFileNamesTheImport(t *testing.T) {
	tests := map[string]bool{
		"vrrp_instance VI_1 {\n\tinterface eth0\n}\n": true,
		"frontend web\n\tbind *:80\n":                 false,
	}
	for text, want := range tests {
		got, _, stderr := haldir("check", writeConfig(t, text))
		if got != exitUsage || strings.Contains(stderr, "haldir import keepalived FILE") != want {
			t.Errorf("%q: exit status %d, %q", text, got, stderr)
		}
	}
}

func TestEveryCommandSaysHowToStartAMissingDaemon(t *testing.T) {
	dir := t.TempDir()
	lines := []string{
		"status --real 192.0.2.11", "events --state-dir " + dir, "events --follow", "failover", "upgrade",
		"drain 192.0.2.11", "drain web 192.0.2.11", "undrain web 192.0.2.11 --wait", "connections --service web",
	}
	want := "cannot connect to " + dir + "/haldir.sock: haldir is not running here " +
		"(remedy: start it, for example with systemctl start haldir"
	for _, line := range lines {
		got, _, stderr := haldir(append(strings.Fields(line), "--run-dir", dir)...)
		if got != exitProblem || !strings.Contains(stderr, want) {
			t.Errorf("haldir %s: exit status %d, %q; want %q", line, got, stderr, want)
		}
	}
}

func TestFlagMistakesAreExplained(t *testing.T) {
	tests := map[string]string{
		"maintenance on --for 2d":       `--for "2d": expected a duration in hours, minutes or seconds`,
		"reload --dry-run --confirm 2m": "--dry-run and --confirm can't be used together",
	}
	for line, want := range tests {
		got, _, stderr := haldir(strings.Fields(line)...)
		if got != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("haldir %s: exit status %d, %q; want %q", line, got, stderr, want)
		}
	}
}

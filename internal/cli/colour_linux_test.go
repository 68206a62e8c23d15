package cli_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/apitest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCommandsHonourNoColor(t *testing.T) {
	good := writeConfig(t, router+service)
	dir := serve(t, apitest.FullStatus(), api.ReloadResult{Applied: true})
	commands := [][]string{
		{"status", "--run-dir", dir},
		{"reload", "--run-dir", dir},
		{"check", "-c", good, "--node", "lvs1"},
		{"check", "-c", writeConfig(t, "x = 1")},
		{"version"},
		{"--help"},
	}
	for _, args := range commands {
		for _, noColor := range []string{"", "1"} {
			t.Run(strings.Join(args, " ")+" NO_COLOR="+noColor, func(t *testing.T) {
				t.Setenv("NO_COLOR", noColor)
				t.Setenv("TERM", "xterm")
				screen, tty := testenv.Terminal(t)
				shown := make(chan string, 1)
				go func() {
					var all bytes.Buffer
					_, _ = io.Copy(&all, screen) // ends with the last tty
					shown <- all.String()
				}()
				run(args, tty, tty)
				_ = tty.Close()
				var got string
				select {
				case got = <-shown:
				case <-time.After(testenv.Patience):
					t.Fatal("the terminal does not end")
				}
				if got == "" {
					t.Error("nothing was printed")
				}
				coloured := strings.Contains(got, "\x1b")
				if noColor != "" && coloured {
					t.Errorf("escapes in spite of NO_COLOR: %q", got)
				}
				wantColours := noColor == "" && args[0] == "status"
				if wantColours && !coloured {
					t.Errorf("no colours on a terminal: %q", got)
				}
			})
		}
	}
}

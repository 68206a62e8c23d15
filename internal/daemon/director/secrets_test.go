package director

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api/metrics"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/vrrp"
)

// The configuration has a secret in each key that may contain one. No output may contain a secret: in normal
// operation, after a change of the secrets, or after an error in their keys.
func TestNodeShowsNoSecret(t *testing.T) {
	text, err := os.ReadFile("../../config/load/testdata/secrets.toml")
	if err != nil {
		t.Fatal(err)
	}
	secrets := regexp.MustCompile(`(?i)S3CR3|5333435233`) // as text, and in hexadecimal
	read := func(text string) (*config.Config, error) {
		eth0 := net.Interface{
			Index: 2,
			Name:  "eth0",
			MTU:   1500,
			Flags: net.FlagUp | net.FlagBroadcast | net.FlagMulticast,
		}
		texts := []config.Text{{Name: "a.toml", Text: text}}
		return load.Texts(texts, load.Options{
			Node:       "lvs1",
			Interfaces: func() ([]string, error) { return []string{"eth0"}, nil },
			Addresses: func() ([]load.HostAddress, error) {
				return []load.HostAddress{{Interface: eth0, Prefix: netip.MustParsePrefix("192.0.2.1/24")}}, nil
			},
		})
	}
	first, err := read(string(text))
	if err != nil {
		t.Fatal(err)
	}
	otherSecrets := strings.NewReplacer("S3CR3T", "S3CR3U", "533343523354", "533343523355")
	second, err := read(otherSecrets.Replace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	optionalWithSecret := regexp.MustCompile(`(?m)^(track|master|check) = .*S3CR3T.*$`)
	third, err := read(optionalWithSecret.ReplaceAllString(string(text), ""))
	if err != nil {
		t.Fatal(err)
	}
	keyWithSecret := regexp.MustCompile(`(?m)^(\w+) = (.*S3CR3T.*)$`)
	wrongTypes := keyWithSecret.ReplaceAllString(string(text), "$1 = [[7, $2]]")
	_, wrong := read(wrongTypes)
	if wrong == nil {
		t.Fatal("the wrong configuration is accepted")
	}

	synctest.Test(t, func(t *testing.T) {
		var output bytes.Buffer
		n := newSingleNodeWith(t, first, applytest.NewHost())
		handler := slog.NewJSONHandler(&output, &slog.HandlerOptions{Level: slog.LevelDebug})
		n.log = slog.New(handler)
		n.start()
		settle(10 * time.Second)
		collectStatus := func() {
			t.Helper()
			status, err := n.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			data, err := json.Marshal(status)
			if err != nil {
				t.Fatal(err)
			}
			output.Write(data)
			if err := metrics.Write(&output, &status); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&output, "%+v", status)
		}
		for id := range n.director.health.probes.Users {
			n.sendVerdict(id, healthcheck.Down)
		}
		settle(10 * time.Second)
		collectStatus()
		changes := 0
		for _, next := range []*config.Config{second, third, first} {
			n.setFile(next, nil)
			result, err := n.director.backend.Reload(t.Context())
			if err != nil || !result.Applied {
				t.Fatalf("reload: %+v, %v", result, err)
			}
			changes += len(result.Changes)
			settle(10 * time.Second)
			collectStatus()
		}
		n.setFile(nil, wrong)
		result, err := n.director.backend.Reload(t.Context())
		if err != nil || result.Applied {
			t.Fatalf("reload of an invalid configuration: %+v, %v", result, err)
		}
		collectStatus()
		lines, _ := n.events(0)
		role := n.stateOf("edge")
		n.end()
		if role == vrrp.Init || changes < 20 || len(lines) < 10 {
			t.Errorf("the node is %v, with %d changes and %d events: too little to find a secret in",
				role, changes, len(lines))
		}
		output.WriteString(strings.Join(lines, "\n"))
		journal, err := os.ReadFile(filepath.Join(n.state, "events.jsonl"))
		if err != nil {
			t.Fatal(err)
		}
		output.Write(journal)
		for _, at := range secrets.FindAllIndex(output.Bytes(), 5) {
			from := max(0, at[0]-120) // with some text around it
			to := min(output.Len(), at[1]+40)
			t.Errorf("a secret is shown: %s", output.Bytes()[from:to])
		}
	})
}

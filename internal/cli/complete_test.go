package cli_test

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestShellCompletesNamesOfTheDaemon(t *testing.T) {
	servers := func(addresses ...string) (list []api.RealStatus) {
		for _, address := range addresses {
			list = append(list, api.RealStatus{Address: netip.MustParseAddrPort(address)})
		}
		return list
	}
	status := api.Status{
		Node:      "lvs1",
		Directors: []api.DirectorStatus{{Node: "lvs2"}},
		Routers:   []api.RouterStatus{{Name: "edge"}, {Name: "edge/ipv6"}, {Name: "inner"}},
		Anycast:   []api.AnycastStatus{{Name: "any"}},
		Services: []api.ServiceStatus{
			{Name: "web", Real: servers("192.0.2.11:80", "192.0.2.12:80")},
			{Name: "web", Real: servers("192.0.2.11:443")},
			{Name: "dns", Real: servers("192.0.2.53:53")},
		},
	}
	runDir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(runDir, api.SocketName))
	testenv.Must(t, err)
	sendStatus := func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status)
	}
	daemon := http.Server{Handler: http.HandlerFunc(sendStatus)}
	go func() { _ = daemon.Serve(listener) }()
	defer daemon.Close()

	// DIR stands for the flag --run-dir. The text after the last space is the word to complete.
	tests := map[string]string{
		"status DIR ":                  "any dns edge inner web",
		"status DIR web e":             "edge",
		"status DIR --real ":           "192.0.2.11 192.0.2.12 192.0.2.53",
		"failover DIR ":                "edge inner",
		"failover DIR edge ":           "inner",
		"maintenance on DIR ":          "lvs1 lvs2",
		"maintenance on DIR lvs1 ":     "",
		"drain DIR ":                   "192.0.2.11 192.0.2.12 192.0.2.53 dns web",
		"enable DIR 192.0.2.11 ":       "192.0.2.12 192.0.2.53",
		"drain DIR web 192.0.2.11 ":    "",
		"drain DIR web ":               "192.0.2.11 192.0.2.12",
		"drill server DIR dns ":        "192.0.2.53",
		"drill interface DIR ":         "",
		"run -c FILE --node ":          "lvs1 lvs2",
		"check FILE --node lvs2":       "lvs2",
		"check /no/file --node ":       "",
		"zero DIR w":                   "web",
		"status --run-dir=/no/daemon ": "",
	}
	file := writeConfig(t, router)
	for line, want := range tests {
		typed := strings.Replace(line, "DIR", "--run-dir="+runDir, 1)
		typed = strings.Replace(typed, "FILE", file, 1)
		args := strings.Split("__complete "+typed, " ")
		var out strings.Builder
		cli.Run(t.Context(), "1.2.3", args, &out, io.Discard)
		words := strings.Fields(out.String())
		got := words[:len(words)-1] // the last line is for the shell
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("haldir %s: %q, want %q", line, got, want)
		}
	}
}

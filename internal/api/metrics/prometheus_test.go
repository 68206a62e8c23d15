package metrics

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestAlerts(t *testing.T) {
	testenv.Long(t)
	promtool := testenv.Program(t, "prometheus", "promtool")
	cmd := exec.Command(promtool, "test", "rules", "testdata/alerts_test.yml")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestDashboardHasData evaluates every query of the dashboard in a Prometheus that scrapes six pairs.
func TestDashboardHasData(t *testing.T) {
	testenv.Long(t)
	program := testenv.Program(t, "prometheus", "prometheus")
	pairs := servePairs(t)
	const pairsWithoutVRRP = 2 // anycast and drained
	address := startPrometheus(t, program, pairs)

	data, err := os.ReadFile("../../../etc/monitoring/dashboard.json")
	testenv.Must(t, err)
	var dashboard struct {
		Panels []struct {
			Title, Type string
			FieldConfig struct {
				Defaults struct{ Color struct{ Mode string } }
			}
			Targets []struct {
				Expr    string
				Instant bool
			}
		}
	}
	testenv.Must(t, json.Unmarshal(data, &dashboard))
	// By panel: the values for a pair that is well, degraded, split, dead, anycast and drained.
	want := map[string]string{
		"Clients":                            "[1] [1] [1] [0] [2] [2]",
		"Redundancy":                         "[1] [0] [0] [0] [2] [0]",
		"Nodes":                              "[1 1] [0 1] [1 1] [0 1] [1 1] [1 1]",
		"Masters per virtual router":         "[1] [1] [2] [0] [] []",
		"VIPs and anycast addresses by node": "[0 1] [-1 1] [1 1] [-1 0] [3 3] [2 3]",
	}
	var got string
	defer func() { t.Log("last result: ", got) }()
	for _, panel := range dashboard.Panels {
		isTile := panel.Type == "stat"
		if panel.Targets[0].Instant != isTile {
			t.Errorf("%s: only tiles make instant queries, which leave out series that have ended", panel.Title)
		}
		if panel.Type == "state-timeline" && panel.FieldConfig.Defaults.Color.Mode != "fixed" {
			t.Errorf("%s: with thresholds, Grafana ignores the colours of the states", panel.Title)
		}
		variables := strings.NewReplacer("$pair", ".*", "$__rate_interval", "10s")
		expression := variables.Replace(panel.Targets[0].Expr)
		testenv.Await(t, "data of every pair for "+panel.Title, func() bool {
			values := queryByPair(t, address, expression)
			got = fmt.Sprint(values["well"], values["degraded"], values["split"], values["dead"],
				values["anycast"], values["drained"])
			if wanted, known := want[panel.Title]; known {
				return got == wanted
			}
			onlyVRRP := strings.Contains(expression, "haldir_vrrp_")
			missing := len(pairs) - len(values)
			if onlyVRRP && missing == pairsWithoutVRRP {
				return true
			}
			return missing == 0
		})
	}
}

// servePairs serves the metrics of six pairs until the test ends, and returns the addresses of the nodes by pair.
func servePairs(t *testing.T) map[string][]string {
	serve := func(change func(*api.Status)) string {
		s := fullStatus()
		s.Routers = s.Routers[:1]
		s.Anycast = nil
		change(s)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", ContentType)
			if err := Write(w, s); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	master := func(*api.Status) {}
	backup := func(s *api.Status) { s.Routers[0].State = "backup" }
	state := func(state api.PairState) func(*api.Status) {
		return func(s *api.Status) { s.Pair = api.PairStatus{State: state, Served: true} }
	}
	anycast := func(offered bool) func(*api.Status) {
		return func(s *api.Status) {
			s.Routers = nil
			s.Anycast = fullStatus().Anycast
			s.Anycast[0].Addresses[0].Present = &offered
		}
	}
	unservedBackup := func(s *api.Status) {
		s.Pair = api.PairStatus{State: "not served"}
		backup(s)
	}
	offered := anycast(true)
	withdrawn := anycast(false)
	gone := httptest.NewServer(nil)
	vanished := gone.Listener.Addr().String()
	gone.Close()
	return map[string][]string{
		"well":     {serve(master), serve(backup)},
		"degraded": {serve(state("not redundant")), vanished},
		"split":    {serve(state("two masters")), serve(state("two masters"))},
		"anycast":  {serve(offered), serve(offered)},
		"drained":  {serve(offered), serve(withdrawn)},
		"dead":     {serve(unservedBackup), vanished},
	}
}

// startPrometheus starts a Prometheus that scrapes the pairs until the test ends, and returns its address.
func startPrometheus(t *testing.T, program string, pairs map[string][]string) string {
	var targets strings.Builder
	for pair, nodes := range pairs {
		fmt.Fprintf(&targets, "      - {targets: [%q, %q], labels: {pair: %s}}\n", nodes[0], nodes[1], pair)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yml")
	const head = "global: {scrape_interval: 1s}\nscrape_configs:\n  - job_name: haldir\n    static_configs:\n"
	config := head + targets.String()
	testenv.Must(t, os.WriteFile(file, []byte(config), 0o644))
	free, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	address := free.Addr().String()
	testenv.Must(t, free.Close())
	cmd := exec.Command(program, "--config.file="+file, "--storage.tsdb.path="+dir, "--web.listen-address="+address)
	testenv.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return address
}

// queryByPair evaluates an expression in the Prometheus at address, and returns the sorted values by pair.
func queryByPair(t *testing.T, address, expression string) map[string][]string {
	parameters := url.Values{"query": {expression}}
	response, err := http.Get("http://" + address + "/api/v1/query?" + parameters.Encode())
	if err != nil {
		return nil // it has not started yet
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusServiceUnavailable {
		return nil
	}
	var answer struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  []any // the time, then the value
			}
		}
	}
	err = json.NewDecoder(response.Body).Decode(&answer)
	if err != nil || answer.Error != "" {
		t.Fatalf("%s: %v %s", expression, err, answer.Error)
	}
	values := make(map[string][]string)
	for _, r := range answer.Data.Result {
		pair := r.Metric["pair"]
		values[pair] = append(values[pair], fmt.Sprint(r.Value[1]))
		slices.Sort(values[pair])
	}
	return values
}

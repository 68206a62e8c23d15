package metrics

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/haldir-lb/haldir/internal/api"
)

// fullStatus is a status in which every metric has a value.
func fullStatus() *api.Status {
	yes := true
	weight := uint32(2)
	stats := &api.Stats{Connections: 1, InPackets: 2, OutPackets: 3, InBytes: 1 << 40, OutBytes: 5}
	return &api.Status{
		Node:        "lvs1",
		Pair:        api.PairStatus{State: "ok", Served: true},
		Release:     `1.0 "beta" \n`,
		EventsLost:  3,
		Maintenance: &api.Maintenance{Since: time.Unix(1_900_000_000, 0)},
		Config: api.ConfigStatus{
			Digest:     "abc",
			Loaded:     time.UnixMilli(1893456000500),
			LastReload: &api.ReloadResult{},
		},
		ConnectionTable: &api.ConnectionTableStatus{Entries: 9000, Buckets: 4096},
		Conntrack:       &api.ConntrackStatus{Entries: 500, Limit: 65536},
		Sync: &api.SyncStatus{
			Connections: &api.SyncConnections{Own: 40, Learned: 2},
			Missing:     []string{"lvs2"},
			Backlog:     &api.SyncBacklog{Lost: 7},
		},
		Processes: []api.ProcessStatus{{Role: "speaker", PID: 7, Restarts: 2}, {Role: "checker"}},
		Directors: []api.DirectorStatus{
			{Node: "lvs2", Age: api.MillisecondsOf(1500 * time.Millisecond), SameConfig: true},
		},
		Lateness: &api.LatenessStatus{
			Count: 5,
			Sum:   api.MillisecondsOf(1250 * time.Millisecond),
			Max:   api.MillisecondsOf(time.Second),
			Buckets: []api.LatenessBucket{
				{Bound: api.MillisecondsOf(time.Millisecond), Count: 3},
				{Bound: api.MillisecondsOf(time.Second), Count: 5},
			},
		},
		Routers: []api.RouterStatus{
			{
				Name:        "edge",
				State:       "master",
				Since:       time.UnixMilli(1893456000000),
				Priority:    150,
				Interval:    api.MillisecondsOf(100 * time.Millisecond),
				Ineligible:  "x",
				Transitions: map[string]uint64{"master": 2, "backup": 1},
				Sent:        10,
				Received:    11,
				Dropped:     map[string]uint64{"checksum": 4},
				Peer:        &api.PeerStatus{Address: "192.0.2.2", Age: api.MillisecondsOf(30 * time.Millisecond)},
				SplitBrain:  &api.SplitBrain{},
				SplitBrains: 6,

				UnplannedMoves: 2,
				Trackers: []api.TrackerStatus{
					{Name: "script /up ***", State: "up"},
					{Name: "script /up ***", State: "down"},
					{Name: "new", State: "unknown"},
					{Name: "tcp 127.0.0.1:80", State: "up"},
				},
				MaxLate:   api.MillisecondsOf(2 * time.Millisecond),
				Addresses: []api.AddressStatus{{Address: "192.0.2.100/24", Interface: "eth0", Present: &yes, Announcements: 20}},
			},
			{Name: "lost", State: "unknown"},
		},
		Lingers: []api.LingerStatus{{Router: "edge", Connections: 3}},
		Anycast: []api.AnycastStatus{{
			Name:      "routed",
			Addresses: []api.AddressStatus{{Address: "203.0.113.10/32", Present: &yes}},
			Trackers:  []api.TrackerStatus{{Name: "process bird", State: "up"}},
		}},
		Interfaces: []api.InterfaceStatus{
			{Interface: "eth0", Family: "IPv4", Dropped: map[string]uint64{"checksum": 5, "unknown VRID": 1}},
		},
		Services: []api.ServiceStatus{{
			Name:     "web",
			Listen:   "192.0.2.100:80",
			Protocol: "tcp",
			Loaded:   &yes,
			Stats:    stats,
			Real: []api.RealStatus{
				{
					Address:  netip.MustParseAddrPort("192.0.2.11:80"),
					Health:   "up",
					Weight:   &weight,
					Active:   3,
					Inactive: 4,
					Stats:    stats,
				},
				{Address: netip.MustParseAddrPort("192.0.2.12:80"), Health: "down", Stale: true},
				{Address: netip.MustParseAddrPort("192.0.2.13:80"), Health: "unknown"},
			},
		}},
		Drill:    &api.DrillStatus{Passed: time.UnixMilli(1893456000000)},
		Problems: []string{"a", "b"},
	}
}

// parse reads metrics as Prometheus does.
func parse(t *testing.T, s *api.Status) map[string]*dto.MetricFamily {
	t.Helper()
	var text bytes.Buffer
	if err := Write(&text, s); err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(&text)
	if err != nil {
		t.Fatalf("Prometheus cannot read it: %v", err)
	}
	return families
}

// values returns the samples of a metric by their labels.
func values(f *dto.MetricFamily) map[string]float64 {
	all := make(map[string]float64)
	for _, m := range f.GetMetric() {
		var labels []string
		for _, l := range m.GetLabel() {
			labels = append(labels, l.GetName()+"="+l.GetValue())
		}
		value := m.GetGauge().GetValue()
		if m.Counter != nil {
			value = m.GetCounter().GetValue()
		}
		all[strings.Join(labels, " ")] = value
	}
	return all
}

func TestServedFollowsTheVerdict(t *testing.T) {
	s := fullStatus()
	s.Pair.State = "cut off"
	s.Pair.Served = false
	written := parse(t, s)
	if got := written["haldir_served"]; got != nil {
		t.Errorf("haldir_served is %v, want none", values(got))
	}
	s.Pair.State = "not served"
	written = parse(t, s)
	got := values(written["haldir_served"])
	want := map[string]float64{"": 0}
	if !maps.Equal(got, want) {
		t.Errorf("haldir_served is %v, want %v", got, want)
	}
}

func TestPrometheusReadsWhatIsWritten(t *testing.T) {
	families := parse(t, fullStatus())
	tests := map[string]map[string]float64{
		"haldir_info":                            {`node=lvs1 release=1.0 "beta" \n`: 1},
		"haldir_problems":                        {"": 2},
		"haldir_served":                          {"": 1},
		"haldir_redundant":                       {"": 1},
		"haldir_maintenance":                     {"": 1},
		"haldir_config_loaded_timestamp_seconds": {"": 1893456000.5},
		"haldir_config_reload_refused":           {"": 1},
		"haldir_process_up":                      {"process=speaker": 1, "process=checker": 0},
		"haldir_process_restarts_total":          {"process=speaker": 2, "process=checker": 0},
		"haldir_peer_last_message_seconds":       {"peer=lvs2": 1.5},
		"haldir_vrrp_interval_seconds":           {"router=edge": 0.1},
		"haldir_vrrp_transitions_total":          {"router=edge to=master": 2, "router=edge to=backup": 1},
		"haldir_vrrp_packets_dropped_total":      {"router=edge reason=checksum": 4},
		"haldir_vrrp_interface_packets_dropped_total": {
			"interface=eth0 family=IPv4 reason=checksum":     5,
			"interface=eth0 family=IPv4 reason=unknown VRID": 1,
		},
		"haldir_vrrp_adverts_sent_total": {"router=edge": 10},
		"haldir_tracker_up": {
			"router=edge tracker=script /up ***":   0,
			"router=edge tracker=tcp 127.0.0.1:80": 1,
		},
		"haldir_vrrp_split_brain":       {"router=edge": 1},
		"haldir_vrrp_address_present":   {"router=edge address=192.0.2.100/24 interface=eth0": 1},
		"haldir_service_in_bytes_total": {"service=web listen=192.0.2.100:80 protocol=tcp": 1 << 40},
		"haldir_real_up": {
			"service=web listen=192.0.2.100:80 protocol=tcp real=192.0.2.11:80": 1,
			"service=web listen=192.0.2.100:80 protocol=tcp real=192.0.2.12:80": 0,
		},
		"haldir_real_weight":                        {"service=web listen=192.0.2.100:80 protocol=tcp real=192.0.2.11:80": 2},
		"haldir_vrrp_state_since_timestamp_seconds": {"router=edge": 1893456000},
	}
	for name, want := range tests {
		if got := values(families[name]); !maps.Equal(got, want) {
			t.Errorf("%s = %v, want %v", name, got, want)
		}
	}
	states := values(families["haldir_vrrp_state"])
	edgeIsMaster := states["router=edge state=master"] == 1 && states["router=edge state=backup"] == 0
	lostIsUnknown := states["router=lost state=unknown"] == 1
	if !edgeIsMaster || !lostIsUnknown {
		t.Errorf("states %v, want edge as master and lost as unknown", states)
	}
	if len(states) != 10 {
		t.Errorf("states %v, want five for each of two routers", states)
	}
	latenessMetrics := families["haldir_vrrp_advert_lateness_seconds"].GetMetric()
	h := latenessMetrics[0].GetHistogram()
	if h.GetSampleCount() != 5 || h.GetSampleSum() != 1.25 {
		t.Errorf("histogram %v, want 5 samples with a sum of 1.25", h)
	}
	buckets := h.GetBucket()
	if len(buckets) != 3 {
		t.Fatalf("buckets %v, want 3", buckets)
	}
	if buckets[0].GetCumulativeCount() != 3 || buckets[0].GetUpperBound() != 0.001 {
		t.Errorf("first bucket %v, want 3 samples up to 0.001", buckets[0])
	}
}

// TestEveryMetricHasAValue ensures that fullStatus() covers all metrics, which the other tests rely on.
func TestEveryMetricHasAValue(t *testing.T) {
	written := parse(t, fullStatus())
	for _, d := range families {
		f := written[d.name]
		if f == nil {
			t.Errorf("%s has no value", d.name)
			continue
		}
		got := strings.ToLower(f.GetType().String())
		if got != d.kind {
			t.Errorf("%s is a %s, want a %s", d.name, got, d.kind)
		}
		delete(written, d.name)
	}
	for name := range written {
		t.Errorf("%s is not described", name)
	}
}

// A zero would be wrong for an unknown value.
func TestUnknownValuesAreLeftOut(t *testing.T) {
	families := parse(t, &api.Status{
		Routers:  []api.RouterStatus{{Name: "lost", State: "unknown"}},
		Services: []api.ServiceStatus{{Name: "web"}},
	})
	names := []string{
		"haldir_vrrp_priority", "haldir_vrrp_adverts_sent_total", "haldir_vrrp_advert_lateness_seconds",
		"haldir_service_loaded", "haldir_service_connections_total",
	}
	for _, name := range names {
		if f, there := families[name]; there {
			t.Errorf("%s = %v", name, values(f))
		}
	}
}

func TestNamesFollowTheConventions(t *testing.T) {
	plain := regexp.MustCompile(`^haldir_[a-z][a-z0-9_]*$`)
	seen := make(map[string]bool)
	for _, d := range families {
		if !plain.MatchString(d.name) {
			t.Errorf("%s does not match %s", d.name, plain)
		}
		if d.help == "" {
			t.Errorf("%s has no help", d.name)
		}
		if seen[d.name] {
			t.Errorf("%s occurs twice", d.name)
		}
		seen[d.name] = true
		isCounter := d.kind == "counter"
		namedAsCounter := strings.HasSuffix(d.name, "_total")
		if isCounter != namedAsCounter {
			t.Errorf("%s is a %s", d.name, d.kind)
		}
	}
}

// TestDocumentationListsEveryMetric compares the metrics with the table in docs/reference/metrics.md.
func TestDocumentationListsEveryMetric(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "| `haldir_") {
			got = append(got, strings.TrimSpace(line))
		}
	}
	for _, d := range families {
		labels := ""
		for _, l := range d.labels {
			labels += "`" + l + "` "
		}
		want = append(want, fmt.Sprintf("| `%s` | %s | %s| %s |", d.name, d.kind, labels, d.help))
	}
	if !slices.Equal(got, want) {
		t.Errorf("docs/reference/metrics.md has to have these rows:\n%s", strings.Join(want, "\n"))
	}
}

// After a restart, the status lists a director twice until the old entry expires.
func TestRestartedDirectorIsListedOnce(t *testing.T) {
	var b bytes.Buffer
	s := fullStatus()
	s.Directors = []api.DirectorStatus{
		{Node: "lvs2", Age: api.MillisecondsOf(3 * time.Second)},
		{Node: "lvs2", Age: api.MillisecondsOf(time.Second), SameConfig: true},
	}
	if err := Write(&b, s); err != nil {
		t.Fatal(err)
	}
	lines := []string{
		`haldir_peer_last_message_seconds{peer="lvs2"} 1`,
		`haldir_peer_same_config{peer="lvs2"} 1`,
	}
	for _, line := range lines {
		name, _, _ := strings.Cut(line, " ")
		listedOnce := strings.Count(b.String(), name) == 1
		if !listedOnce || !strings.Contains(b.String(), line+"\n") {
			t.Errorf("want %s once in\n%s", line, b.String())
		}
	}
}

package healthcheck

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestOptionsSurviveTheirText(t *testing.T) {
	spec := HTTPS{
		HTTP: HTTP{
			Method:  "POST",
			Headers: map[string]string{"B": "1", "A": "2"},
			Expect:  HTTPExpect{Status: []StatusRange{{200, 200}, {300, 399}}},
		},
		TLS:   TLS{SNI: "a.example", ExpiryWarning: Span(336 * time.Hour)},
		HTTP2: true,
	}
	text := Encode(spec)
	const want = `{"method":"POST","headers":{"A":"2","B":"1"},"expect":{"status":["200","300-399"]},` +
		`"sni":"a.example","expiry_warning":"336h0m0s","http2":true}`
	if string(text) != want {
		t.Errorf("text = %s, want %s", text, want)
	}
	var again HTTPS
	if err := text.Decode(&again); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(spec, again); d != "" {
		t.Errorf("options differ (-want +got):\n%s", d)
	}
	if got := Encode(TCP{}); got != "" {
		t.Errorf("the text of no options is %q, want none", got)
	}
	if got := Encode(TCP{Expect: Hex("ab\xff")}); got != `{"expect_hex":"6162ff"}` {
		t.Errorf("bytes are written %s", got)
	}
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	tests := []struct {
		kind    string
		options Options
		want    string
	}{
		{"smoke", "", "unknown"},
		{"tcp", `{"path":"/"}`, "unknown field"},
		{"tcp", `{`, "unexpected EOF"},
		{"tcp", `{}{}`, "more than one value"},
		{"tcp", `{"expect_hex":"0"}`, "odd length"},
		{"http", `{"expect":{"status":["99"]}}`, "not a status code"},
		{"http", `{"expect":{"status":["600"]}}`, "not a status code"},
		{"http", `{"expect":{"status":["300-200"]}}`, "upside down"},
		{"http", `{"sni":"a"}`, "unknown field"},
		{"tls", `{"expiry_warning":"14d"}`, "unknown unit"},
	}
	for _, tt := range tests {
		err := tt.options.Validate(tt.kind)
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s %s: error %v, want one with %q", tt.kind, tt.options, err, tt.want)
		}
	}
}

func TestTargetsWithEqualOptionsShareAChecker(t *testing.T) {
	made := checkerCache{}
	httpTarget := func(id string, o Options) Target {
		out := target(id)
		out.Type = "http"
		out.Options = o
		return out
	}
	a := httpTarget("a", `{"path":"/x"}`)
	b := httpTarget("b", `{"path":"/x"}`)
	c := httpTarget("c", `{"path":"/y"}`)
	for _, one := range []Target{a, b, c} {
		if _, err := made.prepare(one); err != nil {
			t.Fatal(err)
		}
	}
	if len(made) != 2 {
		t.Errorf("%d checkers were made, want 2", len(made))
	}
	made.removeUnused([]Target{b})
	keyOfB := checkerKey{kind: "http", options: b.Options}
	if len(made) != 1 || made[keyOfB] == nil {
		t.Errorf("kept %v, want only the checker of b", made)
	}
}

func TestChangedOptionsKeepStatus(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	sim.check("a", pass)
	changed := target("a")
	changed.Options = Encode(TCP{Expect: Hex("x")})
	sim.assign(changed)
	e := sim.entries["a"]
	if e.verdict.Status != Up {
		t.Errorf("status = %s, want up", e.verdict.Status)
	}
	server := serveTCP(t, says("x"))
	got := e.check(t.Context(), time.Now(), Target{Address: server})
	wantResult(t, got, Pass, ReasonAnswered, "")
}

func TestShortenMakesOnePrintableLine(t *testing.T) {
	tests := []struct{ in, want string }{
		{"plain", "plain"},
		{"two\r\nlines\r\n", "two..lines"},
		{"\x1b[31mred\xff", ".[31mred."},
		{strings.Repeat("ä", 100), strings.Repeat("ä", 60) + "…"},
		{"a" + strings.Repeat("ä", 100), "a" + strings.Repeat("ä", 59) + "…"},
	}
	for _, tt := range tests {
		if got := shorten(tt.in); got != tt.want {
			t.Errorf("shorten(%q) = %q, want %q", tt.in, got, tt.want)
		}
	}
}

func TestTypesAreListedByWhatTheySend(t *testing.T) {
	want := map[string][4]bool{ // marked, sourced, resetting, UDP
		"http":  {true, true, true, false},
		"udp":   {true, true, false, true},
		"dns":   {true, true, true, true},
		"agent": {false, true, true, false},
		"ping":  {false, true, false, false},
		"exec":  {},
	}
	for name, listed := range want {
		var got [4]bool
		for i, types := range [][]string{MarkedTypes(), SourcedTypes(), ResettingTypes(), UDPTypes()} {
			got[i] = slices.Contains(types, name)
		}
		if got != listed {
			t.Errorf("%s is marked, sourced, resetting, UDP: %v, want %v", name, got, listed)
		}
	}
}

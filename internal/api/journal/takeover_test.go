package journal

import (
	"reflect"
	"testing"
)

func TestTakeoverIsReadFromItsEvent(t *testing.T) {
	routers := []string{"db", "web"}
	tests := map[string]Takeover{
		"took over from lvs1 after a failure: a: b":             {routers, true, "lvs1", "a: b"},
		"gave up the master role to fe80::1 after a failure: c": {routers, false, "fe80::1", "c"},
		"gave up the master role after a failure: eth0 is down": {routers, false, "", "eth0 is down"},
		"a text of a later version":                             {},
	}
	for reason, want := range tests {
		got, ok := Event{Kind: KindTakeover, Subject: "db,web and 2 more", Reason: reason}.Takeover()
		if !reflect.DeepEqual(got, want) || ok != (want.Cause != "") {
			t.Errorf("%q is %+v (%t), want %+v", reason, got, ok, want)
		}
	}
}

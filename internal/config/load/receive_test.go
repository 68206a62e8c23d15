package load

import (
	"testing"
)

func TestReceiveValues(t *testing.T) {
	c := load(t, "testdata/good/receive.toml", testHost())
	for i, want := range []bool{true, false} {
		if s := c.Services[i]; s.Redirect != want {
			t.Errorf("%s: Redirect = %v, want %v", s.Name, s.Redirect, want)
		}
	}
	wanted := []struct {
		port      uint16
		redirects bool
	}{
		{port: 8080, redirects: true},
		{port: 0, redirects: false},
		{port: 0, redirects: false},
	}
	for i, want := range wanted {
		r := c.Services[0].Real[i]
		if r.Port != want.port || r.Redirects != want.redirects {
			t.Errorf("real server %s: Port = %d, Redirects = %v, want %+v", r.Address, r.Port, r.Redirects, want)
		}
	}
}

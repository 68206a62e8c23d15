package healthcheck

import (
	"strings"
	"testing"
)

func TestRedisAgainstRedis(t *testing.T) {
	for _, access := range []struct{ detail, settings string }{
		{"", ""},
		{"requires a password", "--requirepass secret"},
		{"the user may not use PING", "--user default on nopass nocommands +auth"},
	} {
		address := freePort(t)
		args := []string{"--bind", "127.0.0.1", "--port", portOf(address), "--save", "", "--dir", t.TempDir()}
		args = append(args, strings.Fields(access.settings)...)
		serve(t, address, "redis-server", args...)
		want(t, probe(t, Redis{}, address, patient), Pass, ReasonAnswered, access.detail)
		want(t, probe(t, TCP{Send: Hex("PING\r\n"), Expect: Hex("\r\n")}, address, patient), Pass, ReasonAnswered, "")
	}
}

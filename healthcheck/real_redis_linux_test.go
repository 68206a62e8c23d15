package healthcheck

import (
	"strings"
	"testing"
)

func TestRedisAgainstRedis(t *testing.T) {
	tests := []struct{ settings, detail string }{
		{settings: ""},
		{settings: "--requirepass secret", detail: "requires a password"},
		{settings: "--user default on nopass nocommands +auth", detail: "the user may not use PING"},
	}
	for _, access := range tests {
		address := freePort(t)
		args := []string{"--bind", "127.0.0.1", "--port", portOf(address), "--save", "", "--dir", t.TempDir()}
		args = append(args, strings.Fields(access.settings)...)
		serve(t, address, "redis-server", args...)
		expect(t, Redis{}, address, Pass, ReasonAnswered, access.detail)
		expect(t, TCP{Send: Hex("PING\r\n"), Expect: Hex("\r\n")}, address, Pass, ReasonAnswered, "")
	}
}

package checker

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

func TestOnlyChecksForLifeExcuseABusyServer(t *testing.T) {
	target := func(at, kind string, spec healthcheck.Spec) healthcheck.Target {
		return healthcheck.Target{
			Type: kind, Options: healthcheck.Encode(spec), Address: netip.MustParseAddrPort(at),
			Every: time.Second, Timeout: time.Second,
		}
	}
	anyStatus := healthcheck.HTTP{Expect: healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}}}
	life, remote := target("127.0.0.1:80", "http", anyStatus), target("192.0.2.11:80", "http", anyStatus)
	port, page := target("127.0.0.1:80", "tcp", healthcheck.TCP{}), target("127.0.0.1:80", "http", healthcheck.HTTP{})
	const timeout = healthcheck.ReasonTimeout
	tests := map[string]struct {
		first, second healthcheck.Target
		reason        healthcheck.Reason
		after         time.Duration
		found         diagnosis
		want          healthcheck.Reason
	}{
		"a busy server":        {life, life, timeout, time.Second, busy, healthcheck.ReasonConnected},
		"its port":             {life, port, timeout, time.Second, busy, healthcheck.ReasonConnected},
		"a hung server":        {life, life, timeout, time.Second, hung, healthcheck.ReasonHangs},
		"a closed port":        {life, life, healthcheck.ReasonRefused, time.Second, busy, healthcheck.ReasonRefused},
		"old evidence":         {life, life, timeout, time.Minute, busy, timeout},
		"a health page":        {life, page, timeout, time.Second, busy, timeout},
		"a port check alone":   {port, port, timeout, time.Second, busy, timeout},
		"another host's check": {remote, remote, timeout, time.Second, busy, timeout},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			examine := func(netip.AddrPort, bool) diagnosis { return test.found }
			b := &busyServers{examine: examine, servers: map[netip.AddrPort]busyServer{}}
			failure := healthcheck.Result{Outcome: healthcheck.Fail, Reason: test.reason}
			if got := b.review(time.Now(), test.first, failure); got != failure {
				t.Errorf("%s: without evidence, got %+v", name, got)
			}
			synctest.Wait()
			got := b.review(time.Now().Add(test.after), test.second, failure)
			if got.Reason != test.want || (got.Outcome == healthcheck.Pass) != (test.want == healthcheck.ReasonConnected) {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}

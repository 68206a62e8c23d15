package load

import "testing"

// 0.13.0 has the same digest for both, so it can't include the difference.
func TestProcessTrackerWithAnIntervalIsPolled(t *testing.T) {
	instant := loadText(t, lingerBlock+"track = [{ process = 'haproxy' }]", testHost())
	polled := loadText(t, lingerBlock+"track = [{ process = 'haproxy', every = '1s' }]", testHost())
	if instant.VRRP[0].Track[0].Polled || !polled.VRRP[0].Track[0].Polled {
		t.Error("only the tracker that sets every should be polled")
	}
	if changes := Changes(instant, polled); len(changes) != 1 || instant.Digest() != polled.Digest() {
		t.Errorf("setting every makes the changes %q, and the digests %s and %s",
			changes, instant.Digest(), polled.Digest())
	}
}

package traffic

import (
	"testing"
	"time"
)

func TestPacerAddsUpSkippedRequests(t *testing.T) {
	p := NewPacer(time.Second, 10)
	if got := p.Next(); got != time.Second {
		t.Errorf("the first request is due at %v, want 1s", got)
	}
	late := p.Sent(3 * time.Second)
	if late != 2*time.Second || p.Skipped() != 19 {
		t.Errorf("%v late and %d skipped, want 2s and 19", late, p.Skipped())
	}
	late = p.Sent(5 * time.Second)
	if late != 2*time.Second || p.Skipped() != 38 {
		t.Errorf("%v late and %d skipped, want 2s and 38", late, p.Skipped())
	}
}

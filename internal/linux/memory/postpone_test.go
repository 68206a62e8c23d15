package memory

import (
	"runtime"
	"runtime/metrics"
	"testing"
)

func TestPostponeRaisesTheGoalOfTheHeapUntilItIsResumed(t *testing.T) {
	goal := func() uint64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	resume := Postpone()
	if got := goal(); got < 2*headroom {
		t.Errorf("the goal is %d bytes, want at least %d", got, 2*headroom)
	}
	resume()
	if got := goal(); got > headroom {
		t.Errorf("the goal is still %d bytes", got)
	}
	runtime.KeepAlive(resume)
}

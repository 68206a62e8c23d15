package verdict

import (
	"strings"
	"testing"
	"time"
)

func TestEndingAMaintenanceComesBeforeStartingANode(t *testing.T) {
	now := time.Now()
	f := Facts{Now: now, Silence: time.Minute, Nodes: []Node{{Name: "a", Stopped: true, Heard: now}, {Name: "b", Maintenance: true, Heard: now}}}
	if got := f.remedy(NotServed, Router{On: []On{{Node: "a"}, {Node: "b"}}}); !strings.HasPrefix(got, "run haldir maintenance off on b") {
		t.Errorf("the remedy is %q", got)
	}
}

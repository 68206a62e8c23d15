package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/evidence"
)

func TestFullServiceIsAProblem(t *testing.T) {
	var got string
	service := api.ServiceStatus{Traffic: new(View).traffic(config.Service{}, evidence.Outcome{Full: true})}
	trafficProblems(func(format string, args ...any) { got += fmt.Sprintf(format, args...) }, "web", service)
	if !strings.HasPrefix(got, "web: all real servers have reached their upper limit (remedy: raise upper") {
		t.Errorf("the problems are %q", got)
	}
}

package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
)

func TestFullServiceIsAProblem(t *testing.T) {
	var got string
	addf := func(format string, args ...any) { got += fmt.Sprintf(format, args...) }
	var v View
	full := v.traffic(config.Service{}, clientwatch.Outcome{Full: true})
	trafficProblems(addf, "web", api.ServiceStatus{Traffic: full})
	if !strings.HasPrefix(got, "web: all real servers have reached their upper limit (remedy: raise upper") {
		t.Errorf("the problems are %q", got)
	}
}

package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestFullServiceIsAProblem(t *testing.T) {
	var got string
	addf := func(format string, args ...any) { got += fmt.Sprintf(format, args...) }
	var v View
	full := v.traffic(config.Service{}, clientwatch.Outcome{Full: true})
	trafficProblems(addf, "web", api.ServiceStatus{Traffic: full})
	if !strings.HasPrefix(got, "web: all real servers have reached their upper limit (remedy: "+
		"raise the upper setting") {
		t.Errorf("the problems are %q", got)
	}
}

func TestServersAreNotBlamedForTheFirewallOfTheDirector(t *testing.T) {
	v := healthyView()
	s := v.Config.Services[0]
	listen := s.Listen[0]
	server := desired.DestKey(s.Real[0], listen)
	failing := clientwatch.Outcome{Failed: 5}
	v.Traffic.Services = map[ipvsctl.ServiceKey]clientwatch.Service{
		desired.ServiceKey(s, listen): {Outcome: failing, Servers: map[ipvsctl.DestKey]clientwatch.Outcome{server: failing}},
	}
	if !v.serverTraffic(s, listen, server).Fails() {
		t.Error("without a known cause, the failures at the server are not shown")
	}

	closed := doctor.ClientPort{Service: s.Name, Listen: listen, State: doctor.Closed, Remedy: "open the firewall"}
	v.Traffic.ClientPorts = []clientwatch.ClientPort{{ClientPort: closed, Since: v.Now}}
	if got := v.serverTraffic(s, listen, server); got.Fails() {
		t.Errorf("the server is blamed: %+v", got)
	}
	if got := v.listenerTraffic(s, listen); !got.Fails() || got.Remedy != closed.Remedy {
		t.Errorf("the service has %+v", got)
	}
}

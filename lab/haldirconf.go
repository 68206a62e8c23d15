package lab

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/lab/traffic"
)

// routerName is the [[vrrp]] block of the generated configuration.
const routerName = "lab"

// routerID is its VRID.
const routerID = 51

// topPriority is the priority of the first director. The other directors have priorities close to
// it, so that all have a small skew.
const topPriority = 254

// priority returns the priority of the director with this index.
func priority(i int) int { return topPriority - 4*i }

// MasterDown returns the time without adverts after which the first backup takes over: 3 * interval + skew
// (RFC 9568, section 6.1). A crash of the master right after an advert causes at least this outage.
func (s Spec) MasterDown() time.Duration {
	interval := s.Lab.Interval
	backupPriority := priority(1)
	skew := time.Duration(256-backupPriority) * interval / 256
	return 3*interval + skew
}

// RemovalFloor returns the maximum time until a failed real server leaves the pool.
func (s Spec) RemovalFloor() time.Duration {
	// The first failing check starts up to one period after the failure. Each check can take up to
	// its timeout, which is also one period.
	return time.Duration(s.Lab.CheckFall+1) * s.Lab.CheckEvery
}

// Configuration returns the haldir configuration of the cluster, the same file
// for every node.
func (s Spec) Configuration() string {
	var b strings.Builder
	b.WriteString("[[vrrp]]\n")
	fmt.Fprintf(&b, "name      = %q\ninterface = %q\nrouter_id = %d\n", routerName, Interface, routerID)

	var priorities []string
	for i := range s.Lab.Directors {
		entry := fmt.Sprintf("%s = %d", directorName(i), priority(i))
		priorities = append(priorities, entry)
	}
	fmt.Fprintf(&b, "priority  = { %s }\n", strings.Join(priorities, ", "))
	fmt.Fprintf(&b, "interval  = %q\npreempt   = %v\n", s.Lab.Interval, s.Lab.Preempt)

	var addresses []string
	for _, f := range s.families() {
		addresses = append(addresses, fmt.Sprintf("%q", within(f.segment, hostVIP)))
		if s.Lab.Forward == ForwardNAT {
			addresses = append(addresses, fmt.Sprintf("%q", within(f.segment, hostInside)))
		}
	}
	if s.Lab.VMAC {
		b.WriteString("vmac      = true\n")
	}
	fmt.Fprintf(&b, "addresses = [%s]\n", strings.Join(addresses, ", "))

	if s.Lab.Forward != ForwardNone {
		for _, service := range s.Services {
			for _, f := range s.families() {
				s.writeService(&b, service, f)
			}
		}
	}
	if s.Lab.Extra != "" {
		b.WriteString("\n" + strings.TrimSuffix(s.Lab.Extra, "\n") + "\n")
	}
	return b.String()
}

func (s Spec) writeService(b *strings.Builder, service Service, f networks) {
	vip := host(f.segment, hostVIP)
	fmt.Fprintf(b, "\n[[service]]\nname      = %q\nlisten    = [%q]\n",
		traffic.StreamName(service.Name, vip), netip.AddrPortFrom(vip, service.Port))
	fmt.Fprintf(b, "protocol  = %q\nscheduler = %q\nforward   = %q\n",
		service.Protocol, cmp.Or(service.Scheduler, "rr"), s.Lab.Forward)
	if service.Extra != "" {
		b.WriteString(strings.TrimSuffix(service.Extra, "\n") + "\n")
	}

	fmt.Fprintf(b, "\n[service.check]\ntype    = \"tcp\"\nevery   = %q\ntimeout = %q\nrise    = %d\nfall    = %d\n",
		s.Lab.CheckEvery, s.Lab.CheckEvery, s.Lab.CheckRise, s.Lab.CheckFall)
	if s.Lab.CheckVIP {
		b.WriteString("via     = \"vip\"\n")
	}

	for _, p := range s.layout() {
		if !s.serves(p.kind) {
			continue
		}
		server := p.address(f).Addr()
		address := server.String()
		if service.RealPort != 0 && service.RealPort != service.Port {
			address = netip.AddrPortFrom(server, service.RealPort).String()
		}
		fmt.Fprintf(b, "\n[[service.real]]\naddress = %q\nweight  = 1\n", address)
	}
}

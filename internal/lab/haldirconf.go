package lab

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

// RouterName is the [[vrrp]] block of the generated config.
const RouterName = "lab"

// RouterID is its VRID.
const RouterID = 51

// topPriority is the priority of the first director. The other directors have priorities close to
// it, so that all have a small skew.
const topPriority = 254

// Priority returns the priority of the director with this index.
func Priority(i int) int { return topPriority - 4*i }

// MasterDown returns the time without adverts after which the first backup takes over: 3 * interval + skew
// (RFC 9568, section 6.1). A crash of the master right after an advert causes at least this outage.
func (s Spec) MasterDown() time.Duration { return 3*s.Lab.Interval + s.skew() }

// skew returns how long the first backup waits before it replaces a master that has resigned.
func (s Spec) skew() time.Duration { return time.Duration(256-Priority(1)) * s.Lab.Interval / 256 }

// RemovalFloor returns the maximum time until a failed real server leaves the pool.
func (s Spec) RemovalFloor() time.Duration {
	// The first failing check starts up to one period after the failure. Each check can take up to
	// its timeout, which is also one period.
	return time.Duration(s.Lab.CheckFall+1) * s.Lab.CheckEvery
}

// Configuration returns the cluster's haldir config, which is the same for every node.
func (s Spec) Configuration() string {
	var b strings.Builder
	b.WriteString("[[vrrp]]\n")
	fmt.Fprintf(&b, "name      = %q\n", RouterName)
	fmt.Fprintf(&b, "interface = %q\n", Interface)
	fmt.Fprintf(&b, "router_id = %d\n", RouterID)

	var priorities []string
	for i := range s.Lab.Directors {
		entry := fmt.Sprintf("%s = %d", directorName(i), Priority(i))
		priorities = append(priorities, entry)
	}
	fmt.Fprintf(&b, "priority  = { %s }\n", strings.Join(priorities, ", "))
	fmt.Fprintf(&b, "interval  = %q\n", s.Lab.Interval)
	fmt.Fprintf(&b, "preempt   = %v\n", s.Lab.Preempt)
	if !s.extraSets("linger") {
		fmt.Fprintf(&b, "linger    = %q\n", s.Lab.Linger)
	}
	if s.Lab.MaxPause > 0 {
		fmt.Fprintf(&b, "max_pause = %q\n", s.Lab.MaxPause)
	}

	var addresses []string
	for _, f := range s.Families() {
		vip := HostPrefix(f.Segment, HostVIP)
		addresses = append(addresses, fmt.Sprintf("%q", vip))
		if s.Lab.Forward == ForwardNAT {
			inside := HostPrefix(f.Segment, HostInside)
			addresses = append(addresses, fmt.Sprintf("%q", inside))
		}
	}
	if s.Lab.VMAC {
		b.WriteString("vmac      = true\n")
	}
	fmt.Fprintf(&b, "addresses = [%s]\n", strings.Join(addresses, ", "))

	if s.Lab.Forward != ForwardNone {
		for _, service := range s.Services {
			for _, f := range s.Families() {
				s.WriteService(&b, service, f)
			}
		}
	}
	if s.Lab.Extra != "" {
		b.WriteString("\n" + withFinalNewline(s.Lab.Extra))
	}
	return b.String()
}

// extraSets reports whether Lab.Extra sets a key before its first table. It leaves syntax errors for haldir to report.
func (s Spec) extraSets(key string) bool {
	keys, err := toml.Decode(s.Lab.Extra, new(map[string]any))
	return err == nil && keys.IsDefined(key)
}

func withFinalNewline(text string) string { return strings.TrimSuffix(text, "\n") + "\n" }

// WriteService writes the [[service]] block of a service in one IP family.
func (s Spec) WriteService(b *strings.Builder, service Service, f Networks) {
	vip := Host(f.Segment, HostVIP)
	b.WriteString("\n[[service]]\n")
	fmt.Fprintf(b, "name      = %q\n", traffic.StreamName(service.Name, vip))
	fmt.Fprintf(b, "listen    = [%q]\n", netip.AddrPortFrom(vip, service.Port))
	fmt.Fprintf(b, "protocol  = %q\n", service.Protocol)
	fmt.Fprintf(b, "scheduler = %q\n", cmp.Or(service.Scheduler, "rr"))
	fmt.Fprintf(b, "forward   = %q\n", s.Lab.Forward)
	if service.Extra != "" {
		b.WriteString(withFinalNewline(service.Extra))
	}

	b.WriteString("\n[service.check]\n")
	b.WriteString("type    = \"tcp\"\n")
	fmt.Fprintf(b, "every   = %q\n", s.Lab.CheckEvery)
	fmt.Fprintf(b, "timeout = %q\n", s.Lab.CheckEvery)
	fmt.Fprintf(b, "rise    = %d\n", s.Lab.CheckRise)
	fmt.Fprintf(b, "fall    = %d\n", s.Lab.CheckFall)
	if s.Lab.CheckVIP {
		b.WriteString("via     = \"vip\"\n")
	}

	for _, p := range s.Layout() {
		if !s.serves(p.kind) {
			continue
		}
		server := p.Address(f).Addr()
		address := server.String()
		if service.RealPort != 0 && service.RealPort != service.Port {
			address = netip.AddrPortFrom(server, service.RealPort).String()
		}
		fmt.Fprintf(b, "\n[[service.real]]\naddress = %q\nweight  = 1\n", address)
	}
}

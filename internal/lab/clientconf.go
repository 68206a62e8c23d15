package lab

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// clientConfig configures UDP requests to the first UDP service, and connections to the first TCP service.
func (s Spec) clientConfig() traffic.ClientConfig {
	cfg := traffic.ClientConfig{Timeout: s.Client.Timeout}
	add := func(protocol string, rate int) {
		service, ok := s.service(protocol)
		if !ok || rate == 0 {
			return
		}
		for _, f := range s.families() {
			cfg.Streams = append(cfg.Streams, traffic.StreamConfig{
				Protocol: protocol,
				Target:   f.vipPort(service.Port),
				Rate:     rate,
				Sources:  f.clientSources(),
			})
		}
	}
	add("udp", s.Client.UDP)
	add("tcp", s.Client.TCP)
	return cfg
}

// streams returns the names of the client's streams.
func (s Spec) streams() []string {
	return slicesx.Map(s.clientConfig().Streams, traffic.StreamConfig.Name)
}

// clientSources returns the addresses of the client.
func (f networks) clientSources() []netip.Addr {
	var sources []netip.Addr
	for i := range clientAddresses {
		sources = append(sources, host(f.clientSide, hostClient+i))
	}
	return sources
}

// service returns the first service of a protocol that does not stream.
func (s Spec) service(protocol string) (Service, bool) {
	return slicesx.Find(s.Services, func(service Service) bool {
		return service.Protocol == protocol && !service.Stream
	})
}

// realPorts returns the real servers' ports for the services that answer requests, and for those that stream.
func (s Spec) realPorts() (answering, streaming []uint16) {
	for _, service := range s.Services {
		port := cmp.Or(service.RealPort, service.Port)
		if service.Stream {
			streaming = append(streaming, port)
		} else {
			answering = append(answering, port)
		}
	}
	slices.Sort(answering)
	slices.Sort(streaming)
	return slices.Compact(answering), slices.Compact(streaming)
}

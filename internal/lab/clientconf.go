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
		service, ok := s.Service(protocol)
		if !ok || rate == 0 {
			return
		}
		for _, f := range s.Families() {
			cfg.Streams = append(cfg.Streams, traffic.StreamConfig{
				Protocol: protocol,
				Target:   f.VIPPort(service.Port),
				Rate:     rate,
				Sources:  f.ClientSources(),
			})
		}
	}
	add("udp", s.Client.UDP)
	add("tcp", s.Client.TCP)
	return cfg
}

// Streams returns the names of the client's streams.
func (s Spec) Streams() []string {
	return slicesx.Map(s.clientConfig().Streams, traffic.StreamConfig.Name)
}

// ClientSources returns the addresses of the client.
func (f Networks) ClientSources() []netip.Addr {
	var sources []netip.Addr
	for i := range ClientAddresses {
		sources = append(sources, Host(f.ClientSide, HostClient+i))
	}
	return sources
}

// Service returns the first service of a protocol that does not stream.
func (s Spec) Service(protocol string) (Service, bool) {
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

package metrics

import "github.com/haldir-lb/haldir/internal/api"

var (
	serviceList  = listed(node, func(s *api.Status) []api.ServiceStatus { return s.Services })
	services     = serviceList.labelled(serviceLabels, "service", "listen", "protocol")
	loaded       = optional(services, func(s *api.ServiceStatus) *bool { return s.Loaded })
	serviceStats = optional(services, func(s *api.ServiceStatus) *api.Stats { return s.Stats })

	realList   = listed(services, func(s *api.ServiceStatus) []api.RealStatus { return s.Real })
	reals      = realList.labelled(realLabels, "real")
	knownReals = reals.where(func(r *api.RealStatus) bool {
		return r.Health.Good() || r.Health == api.HealthDown
	})
	loadedReals = reals.where(func(r *api.RealStatus) bool { return r.Weight != nil })
	realStats   = optional(reals, func(r *api.RealStatus) *api.Stats { return r.Stats })
)

func serviceLabels(s *api.ServiceStatus) []string { return []string{s.Name, s.Listen, s.Protocol} }
func realLabels(r *api.RealStatus) []string       { return []string{r.Address.String()} }

var serviceFamilies = []family{
	loaded.gauge("haldir_service_loaded",
		"1 if the service is in the kernel's IPVS table.",
		booleanPointer),
	serviceStats.counter("haldir_service_connections_total",
		"Connections to the service, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.Connections) }),
	serviceStats.counter("haldir_service_in_packets_total",
		"Packets to the service, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.InPackets) }),
	serviceStats.counter("haldir_service_out_packets_total",
		"Packets from the service, counted by IPVS (NAT only).",
		func(s *api.Stats) float64 { return float64(s.OutPackets) }),
	serviceStats.counter("haldir_service_in_bytes_total",
		"Bytes to the service, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.InBytes) }),
	serviceStats.counter("haldir_service_out_bytes_total",
		"Bytes from the service, counted by IPVS (NAT only).",
		func(s *api.Stats) float64 { return float64(s.OutBytes) }),
	knownReals.gauge("haldir_real_up",
		"1 if the real server is up or has no health check, 0 if it's down. Absent until the first check.",
		func(r *api.RealStatus) float64 { return boolean(r.Health != api.HealthDown) }),
	reals.gauge("haldir_real_stale",
		"1 if a health check result for the real server is out of date.",
		func(r *api.RealStatus) float64 { return boolean(r.Stale) }),
	loadedReals.gauge("haldir_real_weight",
		"The real server's current weight in IPVS. Absent if the server isn't in the kernel's IPVS table.",
		func(r *api.RealStatus) float64 { return float64(*r.Weight) }),
	loadedReals.gauge("haldir_real_active_connections",
		"Active connections to the real server, counted by IPVS.",
		func(r *api.RealStatus) float64 { return float64(r.Active) }),
	loadedReals.gauge("haldir_real_inactive_connections",
		"Inactive connections to the real server, counted by IPVS.",
		func(r *api.RealStatus) float64 { return float64(r.Inactive) }),
	realStats.counter("haldir_real_connections_total",
		"Connections to the real server, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.Connections) }),
	realStats.counter("haldir_real_in_packets_total",
		"Packets to the real server, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.InPackets) }),
	realStats.counter("haldir_real_in_bytes_total",
		"Bytes to the real server, counted by IPVS.",
		func(s *api.Stats) float64 { return float64(s.InBytes) }),
}

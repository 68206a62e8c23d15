package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// untracked is a server on this host that the VIP could be meant for, but that the config doesn't check.
type untracked struct {
	facts.Server
	ports       []uint16 // its one port, or both web ports
	needsLeader bool
}

// findUntracked returns the likely servers that listen on other ports than the plan's.
func (p *Plan) findUntracked(h Host) (found []untracked) {
	servers := h.Servers
	for _, s := range servers {
		port := s.At.Port()
		if !isLikely(s) || !p.facesClients(s.At.Addr()) || slices.Contains(p.Ports, port) || p.tracksProgram(s, servers) {
			continue
		}
		i := slices.IndexFunc(found, func(u untracked) bool {
			sameSite := u.Program == s.Program && isWebPort(u.At.Port()) && isWebPort(port)
			return sameSite || u.At.Port() == port
		})
		if i < 0 {
			found = append(found, untracked{Server: s, ports: []uint16{port}, needsLeader: h.needsLeader(s)})
		} else {
			found[i].ports = slicesx.Include(found[i].ports, port)
		}
	}
	return found
}

// tracksProgram reports whether the plan tracks another port of the same proxy, and so notices if it dies.
func (p *Plan) tracksProgram(s facts.Server, servers []facts.Server) bool {
	return isNamed(s.Program) && slices.ContainsFunc(servers, func(other facts.Server) bool {
		return other.Program == s.Program && slices.Contains(p.Ports, other.At.Port())
	})
}

// isLikely reports whether a server is of a kind that people put behind a VIP.
func isLikely(s facts.Server) bool {
	port := s.At.Port()
	return isNamed(s.Program) || preflight.IsDatabase(s) || isPublished(s) || port == dnsPort || isWebPort(port)
}

// isPublished reports whether a socket is a container's port that Docker publishes. Without its userland proxy, Docker
// holds the port itself, but it may also serve its own API, so only the web ports count then.
func isPublished(s facts.Server) bool {
	return s.Program == "docker-proxy" || (s.Program == "dockerd" && isWebPort(s.At.Port()))
}

// facesClients reports whether a server that listens on an address serves the VIP's network, rather than only this host
// or its VMs and containers.
func (p *Plan) facesClients(at netip.Addr) bool {
	return at.IsUnspecified() || p.VIP.Network.Contains(at)
}

// Alternatives returns a step for each likely server that the config doesn't track, with the command that redoes the
// setup for it. The operator picks at most one, instead of following Steps.
func (p *Plan) Alternatives(site Site) (steps []Step) {
	for _, u := range p.untracked[:min(len(p.untracked), maxListed)] {
		ports := slicesx.Map(u.ports, func(port uint16) string { return fmt.Sprint(port) })
		what := fmt.Sprintf("%s on port %s", cmp.Or(u.Program, "a server"), strings.Join(ports, " and "))
		flags := " --port " + strings.Join(ports, " --port ")
		switch {
		case u.needsLeader:
			steps = append(steps, Step{What: what + ": see docs/tracking.md#following-a-leader"})
			continue
		case isPublished(u.Server):
			what += ", published by Docker"
		}
		steps = append(steps, Step{What: what + ":", Commands: []string{p.redo(site, flags)}})
	}
	if more := len(p.untracked) - maxListed; more > 0 {
		steps = append(steps, Step{What: "and " + phrase.Count(more, "other server")})
	}
	return steps
}

// redo returns the command line that replaces the config that was just written, using further flags.
func (p *Plan) redo(site Site, flags string) string {
	command := fmt.Sprintf("haldir init %s %s%s", shellWord(p.typed.VIP), p.typed.Other, flags)
	if p.typed.Interface != "" {
		command += " --interface " + shellWord(p.typed.Interface)
	}
	if site.CustomNode {
		command += " --node " + shellWord(p.Node)
	}
	command += site.configFlag()
	if site.Unwritten {
		return command + " --print"
	}
	// Keep the old file, because init may still refuse, for example if haldir has been started in the meantime.
	return fmt.Sprintf("mv %s %s && %s", shellWord(site.Path), shellWord(site.Path+".bak"), command)
}

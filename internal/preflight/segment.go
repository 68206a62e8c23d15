package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// listenFor is how long Listen waits for adverts from other virtual routers, which usually send one every second.
const listenFor = 3 * time.Second

// warnedFindings are the IDs of the doctor's findings that matter before haldir runs.
var warnedFindings = []string{
	"interface-is-port", "not-listening", "not-listening-yet", "vip-port-closed", "one-family",
	"firewall-vrrp", "firewall-peers", "firewall-service", "firewall-close", "firewall-untested", "ipvs-conntrack",
	"firewall-takeover", "firewall-bridge", "tracker-docker-proxy", "tunnel-from-vip",
}

// Segment is what Listen found out about this host, and about the networks that a config's virtual routers are on.
type Segment struct {
	in      doctor.Input
	surveys []*survey
}

// Listen spends a few seconds listening for VRRP adverts, asking who has the VIPs, and testing this host's firewall.
// With ownAdverts, it also hears the adverts that this host sends.
func Listen(ctx context.Context, cfg *config.Config, ownAdverts bool) Segment {
	wants := facts.Wants{Ways: doctor.Destinations(cfg)}
	in := doctor.Input{Config: cfg, Host: facts.Read(ctx, wants)}
	look := facts.Look{For: listenFor, OwnAdverts: ownAdverts, Packets: doctor.Look(in).Packets}
	for _, v := range cfg.VRRP {
		if v.RunsHere() && !slices.Contains(look.Listen, v.Interface) {
			look.Listen = append(look.Listen, v.Interface)
		}
	}
	if len(look.Listen) == 0 {
		return Segment{in: in}
	}

	surveys := planSurveys(cfg, in.Host)
	var asking sync.WaitGroup
	for _, s := range surveys {
		asking.Go(func() { s.ask(ctx) })
	}
	in.Segment = facts.LookAround(ctx, look)
	asking.Wait()
	return Segment{in: in, surveys: surveys}
}

// Err returns an error if Listen couldn't listen or probe properly, so that a master or a host that uses a VIP may have
// gone unnoticed.
func (s Segment) Err() error {
	for _, survey := range s.surveys {
		if survey.err != nil {
			return survey.err
		}
	}
	if unknown := s.in.Segment.Unknown; len(unknown) > 0 {
		return fmt.Errorf("reading %s: %s", unknown[0].What, unknown[0].Reason)
	}
	return nil
}

// Master returns an advert that lists vip, if one was heard. That means that a VRRP master already holds the VIP.
func (s Segment) Master(vip netip.Addr) (advert facts.Advert, heard bool) {
	return slicesx.Find(s.in.Segment.Adverts, func(a facts.Advert) bool { return slices.Contains(a.Addresses, vip) })
}

// Owner returns the MAC address of another host that answers for vip, unless that host is known to be a node.
func (s Segment) Owner(vip netip.Addr) (mac string, found bool) {
	for _, survey := range s.surveys {
		if mac, found := survey.stranger(vip); found {
			return mac, true
		}
	}
	return "", false
}

// FreeRouterID returns a router_id that none of the adverts that were heard uses, preferably the last byte of vip.
func (s Segment) FreeRouterID(vip netip.Addr) (id uint8, found bool) {
	return freeRouterID(nil, vip, s.in.Segment.Adverts)
}

// Findings returns the doctor's findings that matter before haldir runs, plus one more if the firewall couldn't be
// tested.
func (s Segment) Findings() []doctor.Finding {
	all := slicesx.Filter(doctor.Examine(s.in), func(f doctor.Finding) bool {
		return slices.Contains(warnedFindings, f.ID)
	})
	if heard := s.in.Segment; heard != nil && heard.Untraced != "" {
		title := "cannot test the firewall, so it may drop packets: " + heard.Untraced
		all = append(all, doctor.Finding{ID: "firewall-unclear", Title: title})
	}
	return all
}

// errors returns the findings with which the config can't work on this host.
func (s Segment) errors() config.Diagnostics {
	unusable := func(f doctor.Finding) bool { return f.ID == doctor.UnusableVMAC }
	return diagnose(s.in.Config, slicesx.Filter(doctor.Examine(s.in), unusable))
}

// diagnose turns findings into diagnostics of a config.
func diagnose(cfg *config.Config, findings []doctor.Finding) config.Diagnostics {
	return slicesx.Map(findings, func(f doctor.Finding) config.Diagnostic {
		return config.Diagnostic{File: cfg.Files[0], Message: f.Title + phrase.Remedy(f.Remedy)}
	})
}

// warnings returns what haldir check --director reports about the network: a router_id or VIP that's already in use,
// the problems from Findings, such as a firewall that blocks the other nodes or clients, and anything that couldn't be
// read.
func (s Segment) warnings() config.Diagnostics {
	cfg, heard := s.in.Config, s.in.Segment
	if heard == nil { // no virtual router runs here
		return nil
	}
	found := usedRouterIDs(cfg, heard.Adverts)
	if len(heard.Unknown) == 0 { // otherwise we may have missed a master's adverts
		found = append(found, usedAddresses(cfg, s.surveys, heard.Adverts)...)
	}
	found = append(found, diagnose(cfg, s.Findings())...)
	for _, u := range heard.Unknown {
		text := fmt.Sprintf("cannot read %s, so the VIP or router_id may already be in use: %s", u.What, u.Reason)
		found = append(found, config.Diagnostic{File: cfg.Files[0], Message: text})
	}
	return found
}

// usedRouterIDs returns a warning for each of this node's virtual routers whose router_id is also used by an unrelated
// virtual router with different VIPs.
func usedRouterIDs(cfg *config.Config, heard []facts.Advert) (found config.Diagnostics) {
	for _, v := range cfg.VRRP {
		advert, used := slicesx.Find(heard, func(a facts.Advert) bool { return sharesRouterID(v, a) })
		if !v.RunsHere() || !used {
			continue
		}
		warning := config.Diagnostic{
			File:    cfg.Files[0],
			Path:    fmt.Sprintf("vrrp %q router_id", v.Name),
			Value:   strconv.Itoa(int(v.RouterID)),
			Message: fmt.Sprintf("%s already uses this router_id for other VIPs", advert.Source),
		}
		if id, free := freeRouterID(cfg.VRRP, v.VIPs()[0], heard); free {
			warning.Suggestion = fmt.Sprintf("router_id = %d", id)
		}
		found = append(found, warning)
	}
	return found
}

// sharesRouterID reports whether an advert is from an unrelated virtual router that uses v's router_id on the same
// interface and in the same IP family. It's unrelated if its sender isn't in v.Peers and it lists none of v's VIPs.
func sharesRouterID(v config.VRRP, a facts.Advert) bool {
	sameID := a.Interface == v.Interface && a.VRID == v.RouterID
	if !sameID || slices.Contains(v.Peers, a.Source) {
		return false
	}
	vips := v.VIPs()
	sameFamily := func(vip netip.Addr) bool { return vip.Is4() == a.Source.Is4() }
	isOwn := func(address netip.Addr) bool { return slices.Contains(vips, address) }
	sharesFamily := slices.ContainsFunc(vips, sameFamily)
	sharesAddress := slices.ContainsFunc(a.Addresses, isOwn)
	return sharesFamily && !sharesAddress
}

// freeRouterID returns a router_id that neither the blocks nor the network use. It prefers the last byte of the VIP,
// because VIPs are unique.
func freeRouterID(blocks []config.VRRP, vip netip.Addr, heard []facts.Advert) (id uint8, found bool) {
	const routerIDs = 255 // the valid ones are 1 to 255
	octets := vip.AsSlice()
	id = max(1, octets[len(octets)-1])
	for range routerIDs {
		configured := slices.ContainsFunc(blocks, func(o config.VRRP) bool { return o.RouterID == id })
		advertised := slices.ContainsFunc(heard, func(a facts.Advert) bool { return a.VRID == id })
		if !configured && !advertised {
			return id, true
		}
		id = max(1, id+1) // 255 wraps to 0, which isn't a valid router_id
	}
	return 0, false
}

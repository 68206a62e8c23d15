package vrrp

import (
	"fmt"
	"net/netip"
)

// adverts encodes a router's adverts with the given priority: one for the multicast group, or one for each peer other
// than this node. cfg must be valid.
func adverts(cfg *RouterConfig, source netip.Addr, priority uint8) ([]Outgoing, error) {
	if len(cfg.Peers) == 0 {
		message, err := advert(cfg, source, cfg.Family().Group(), priority)
		return []Outgoing{{Message: message}}, err
	}
	var all []Outgoing
	for _, peer := range cfg.Peers {
		if peer == source {
			continue
		}
		message, err := advert(cfg, source, peer, priority)
		if err != nil {
			return nil, err
		}
		all = append(all, Outgoing{To: peer, Message: message})
	}
	return all, nil
}

// advert encodes a single unsigned advert from source to destination, with the given priority instead of cfg's.
func advert(cfg *RouterConfig, source, destination netip.Addr, priority uint8) ([]byte, error) {
	p := Packet{
		Version:        cfg.Version,
		VRID:           cfg.VRID,
		Priority:       priority,
		Interval:       cfg.Interval,
		Addresses:      cfg.advertised(),
		Checksum:       cfg.Checksum,
		Authentication: cfg.Authentication,
	}
	addressesLen := cfg.Family().addressLen() * len(cfg.Addresses)
	buffer := make([]byte, 0, headerLen+addressesLen+authLen)
	return p.Append(buffer, source, destination)
}

// Resign sends unsigned adverts with priority 0 to the multicast group or to all peers, so that a backup takes over
// quickly. Use it on behalf of a router whose process died while it was master. A running Speaker sends these itself.
func Resign(p Port, cfg *RouterConfig, source netip.Addr) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	all, err := adverts(cfg, source, 0)
	if err != nil {
		return err
	}
	if len(cfg.Peers) == 0 {
		_, err = p.Send(source, [][]byte{all[0].Message})
		return err
	}
	for len(all) > 0 {
		n, err := p.SendTo(source, all)
		if n == 0 && err == nil {
			err = fmt.Errorf("resigning for virtual router %q: nothing was sent", cfg.Name)
		}
		if err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

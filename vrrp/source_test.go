package vrrp

import (
	"errors"
	"net/netip"
	"testing"
)

func TestSourceRuleChooses(t *testing.T) {
	list := func(texts ...string) (all []netip.Addr) {
		for _, text := range texts {
			all = append(all, netip.MustParseAddr(text))
		}
		return all
	}
	four := []string{"192.0.2.1/24", "192.0.2.100/24", "10.9.0.1/24", "10.9.0.7/24"}
	six := []string{"fe80::1/64", "2001:db8::1/64", "fd00:9::1/64"}
	tests := []struct {
		name   string
		own    []string
		rule   SourceRule
		before string
		want   string
	}{
		{"the first", four, SourceRule{}, "", "192.0.2.1"},
		{"the first that is not virtual", four, SourceRule{Virtual: list("192.0.2.1")}, "", "192.0.2.100"},
		{"the one before", four, SourceRule{}, "10.9.0.1", "10.9.0.1"},
		{"a new one, because the previous one is gone", four, SourceRule{}, "10.9.0.2", "192.0.2.1"},
		{"a listed one", four, SourceRule{Peers: list("10.9.0.2", "10.9.0.7")}, "", "10.9.0.7"},
		{"a listed one rather than that before", four,
			SourceRule{Peers: list("10.9.0.2", "10.9.0.7")}, "10.9.0.1", "10.9.0.7"},
		{"the first in the list of two", four, SourceRule{Peers: list("10.9.0.7", "10.9.0.1")}, "10.9.0.1", "10.9.0.7"},
		{"one in the peers' network", four, SourceRule{Peers: list("10.9.0.2")}, "192.0.2.1", "10.9.0.1"},
		{"the previous one, in the network of the peers", four,
			SourceRule{Peers: list("10.9.0.2")}, "10.9.0.7", "10.9.0.7"},
		{"the first for peers elsewhere", four, SourceRule{Peers: list("203.0.113.2")}, "", "192.0.2.1"},
		{"no virtual one, listed or near", four,
			SourceRule{Peers: list("10.9.0.1"), Virtual: list("10.9.0.1", "10.9.0.7")}, "", "192.0.2.1"},
		{"link-local for the group", six, SourceRule{}, "2001:db8::1", "fe80::1"},
		{"link-local for such peers", six, SourceRule{Peers: list("fe80::2")}, "", "fe80::1"},
		{"global for a global peer elsewhere", six, SourceRule{Peers: list("2001:db8:9::2")}, "fe80::1", "2001:db8::1"},
		{"of the peers' network", six, SourceRule{Peers: list("fd00:9::2")}, "", "fd00:9::1"},
		{"none to reach the group", six[1:], SourceRule{}, "", ""},
		{"none to reach peers elsewhere", six[:1], SourceRule{Peers: list("2001:db8::2")}, "", ""},
	}
	for _, test := range tests {
		var own []netip.Prefix
		for _, text := range test.own {
			own = append(own, netip.MustParsePrefix(text))
		}
		if test.before != "" {
			test.rule.Before = netip.MustParseAddr(test.before)
		}
		got, err := test.rule.Choose(own)
		if test.want == "" {
			if !errors.Is(err, ErrNoSource) {
				t.Errorf("%s: %v, %v, want ErrNoSource", test.name, got, err)
			}
			continue
		}
		if err != nil || got != netip.MustParseAddr(test.want) {
			t.Errorf("%s: %v, %v, want %s", test.name, got, err, test.want)
		}
	}
}

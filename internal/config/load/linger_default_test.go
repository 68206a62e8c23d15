package load

import (
	"fmt"
	"strings"
	"testing"
)

const (
	proxyTracker = "track = [{ check = { port = 80 } }]\n"
	tcpService   = "[[service]]\nname = 'web'\nlisten = ['192.0.2.100:80']\nreal = [{ address = '192.0.2.11' }]\n"
)

func TestLingerIsDerivedOnlyForPlainLayouts(t *testing.T) {
	var ports []string
	for port := range maxDefaultLingers + 1 {
		ports = append(ports, fmt.Sprintf("'192.0.2.100:%d'", 1000+port))
	}
	tests := map[string]bool{
		proxyTracker:                   true,
		tcpService:                     true,
		"":                             false,
		proxyTracker + "linger = '0s'": false,

		"track = [{ check = { type = 'dns', port = 53 } }]":    false,
		"track = [{ process = 'haproxy' }]":                    false,
		"track = [{ check = { port = 3306 } }]":                false,
		"track = [{ check = { port = 8008 }, leader = true }]": false,

		proxyTracker + "units = ['a.service']":                                 false,
		proxyTracker + "peers = ['192.0.2.1', '192.0.2.2']":                    false,
		proxyTracker + "rules = ['from 192.0.2.100 lookup 100 priority 1000']": false,
		proxyTracker + "also = ['10.0.0.1/24 dev eth1']":                       false,

		proxyTracker + "notify.backup = ['/bin/true']":              false,
		proxyTracker + "notify.any = ['/bin/true']":                 false,
		proxyTracker + "notify.master = ['/bin/true']":              true,
		proxyTracker + "notify.any = { url = 'http://192.0.2.9/' }": true,

		tcpService + "protocol = 'udp'": false,
		tcpService + "stateless = true": false,

		strings.Replace(tcpService, "'192.0.2.100:80'", strings.Join(ports, ","), 1): false,
	}
	for keys, want := range tests {
		v := loadText(t, lingerBlock+keys, testHost()).VRRP[0]
		if v.LingerDerived != want || (v.Linger == defaultLinger) != want || v.RequiresLinger() {
			t.Errorf("%s: linger %v, derived %v", keys, v.Linger, v.LingerDerived)
		}
	}
}

// Every release leaves a derived linger out of the digest, which confirmed.json stores.
func TestDerivedLingerIsAChangeButNotInTheDigest(t *testing.T) {
	derived := loadText(t, lingerBlock+proxyTracker, testHost())
	off := loadText(t, lingerBlock+proxyTracker+"linger = '0s'", testHost())
	if derived.Digest() != off.Digest() {
		t.Error("the digest covers the derived linger")
	}
	if changes := Changes(derived, off); len(changes) != 1 || !strings.Contains(changes[0], "linger") {
		t.Errorf("turning it off makes the changes %q", changes)
	}
	written := loadText(t, lingerBlock+proxyTracker+"linger = '30s'", testHost())
	if len(Changes(derived, written)) == 0 {
		t.Error("writing the default down changes the digest, but isn't a change")
	}
}

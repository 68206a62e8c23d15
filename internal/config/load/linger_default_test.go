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
		tcpService:                     true,
		"":                             false,
		"linger = '0s'\n" + tcpService: false,

		proxyTracker:              false,
		proxyTracker + tcpService: false,
		"track = [{ process = 'mosquitto' }]\n" + tcpService: false,
		"track = [{ gateway = '192.0.2.1' }]\n" + tcpService: true,
		"notify.backup = ['/bin/true']\n" + tcpService:       true,

		"units = ['a.service']\n" + tcpService:                                 false,
		"peers = ['192.0.2.1', '192.0.2.2']\n" + tcpService:                    false,
		"rules = ['from 192.0.2.100 lookup 100 priority 1000']\n" + tcpService: false,
		"also = ['10.0.0.1/24 dev eth1']\n" + tcpService:                       false,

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
	derived := loadText(t, lingerBlock+tcpService, testHost())
	off := loadText(t, lingerBlock+"linger = '0s'\n"+tcpService, testHost())
	if derived.Digest() != off.Digest() {
		t.Error("the digest covers the derived linger")
	}
	if changes := Changes(derived, off); len(changes) != 1 || !strings.Contains(changes[0], "linger") {
		t.Errorf("turning it off makes the changes %q", changes)
	}
	written := loadText(t, lingerBlock+"linger = '30s'\n"+tcpService, testHost())
	if len(Changes(derived, written)) == 0 {
		t.Error("writing the default down changes the digest, but isn't a change")
	}
}

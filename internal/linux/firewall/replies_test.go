package firewall

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPolicyForRepliesBindsTheInterfaceToItsZone(t *testing.T) {
	replies := Replies{In: "eth1", Out: "eth0", From: netip.MustParsePrefix("10.1.0.0/24"), Port: 8080}
	for zone, want := range map[string]string{
		" --zone=public": "firewall-cmd --permanent --zone=public --add-interface=eth1; ",
		"":               "firewall-cmd --permanent --new-policy=replies ",
	} {
		got := Blocker{Program: "firewalld", Zone: zone}.AcceptReplies(replies).String()
		if !strings.HasPrefix(got, want) {
			t.Errorf("with zone %q, got %q, want it to start with %q", zone, got, want)
		}
	}
}

package load

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configcases"
)

// testHost returns the director lvs1, which has the virtual address 192.0.2.100 and a private network on
// eth10.
func testHost() Options {
	ifi := func(index int, name string, flags net.Flags) net.Interface {
		return net.Interface{Index: index, Name: name, MTU: 1500, Flags: net.FlagUp | flags}
	}
	eth0 := ifi(2, "eth0", net.FlagBroadcast|net.FlagMulticast)
	eth10 := ifi(3, "eth10", net.FlagBroadcast|net.FlagMulticast)
	return Options{
		Addresses: func() ([]HostAddress, error) {
			return []HostAddress{
				{ifi(1, "lo", net.FlagLoopback), netip.MustParsePrefix("127.0.0.1/8")},
				{eth0, netip.MustParsePrefix("192.0.2.100/24")},
				{eth0, netip.MustParsePrefix("192.0.2.1/24")},
				{eth0, netip.MustParsePrefix("2001:db8::1/64")},
				{eth10, netip.MustParsePrefix("10.1.0.2/16")},
			}, nil
		},
		Interfaces:       func() ([]string, error) { return []string{"lo", "eth0", "eth10"}, nil },
		DefaultInterface: func() (string, error) { return "eth0", nil },
		Hostname:         func() (string, error) { return "lvs1.example.org", nil },
		RequireDirector:  true,
	}
}

// otherHosts lists cases of testdata/bad that are valid on testHost, and the hosts on which they are invalid.
var otherHosts = map[string]func(*Options){
	"node-unknown-host": func(o *Options) {
		o.Hostname = func() (string, error) { return "lvs.example.org", nil }
	},
	"template-no-default-route": func(o *Options) {
		o.DefaultInterface = func() (string, error) { return "", errNoDefaultRoute }
	},
	"template-not-allowed": func(o *Options) { o.Addresses = nil },
}

// TestBad loads each case of testdata/bad and compares the errors with its message. Each mistake must cause only one
// message.
func TestBad(t *testing.T) {
	checkMessages(t, badArchives, func(t *testing.T, name, file string) string {
		opt := testHost()
		if change := otherHosts[name]; change != nil {
			change(&opt)
		}
		c, err := Files(file, opt)
		found, ok := errors.AsType[config.Diagnostics](err)
		if !ok {
			t.Fatalf("Load gave %v and error %v, want Diagnostics", c, err)
		}
		severalMistakes := strings.HasPrefix(name, "several")
		severalMessages := len(found) > 1
		if severalMessages != severalMistakes {
			t.Errorf("one mistake gave %d messages", len(found))
		}
		return found.Error()
	})
}

func TestOtherHostsBelongToCases(t *testing.T) {
	variants := maps.Clone(otherHosts)
	for _, path := range glob(t, badArchives) {
		for _, c := range configcases.Read(t, path).Cases {
			delete(variants, c.Name)
		}
	}
	for name := range variants {
		t.Errorf("options for %s, which does not exist", name)
	}
}

package netif

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Forwarding6 enables IPv6 forwarding on all interfaces.
const Forwarding6 = "net/ipv6/conf/all/forwarding"

const forceForwarding = "force_forwarding"

// ForwardIPv6 returns the sysctl that makes the kernel forward IPv6 packets from an interface. Kernels before 6.17
// cannot enable that for a single interface. On those kernels, ApplySysctls sets Forwarding6 instead.
func ForwardIPv6(ifname string) Sysctl {
	return Sysctl{"net/ipv6/conf/" + ifname + "/" + forceForwarding, "1"}
}

// ForwardsIPv6ByInterface reports whether this kernel has the sysctls of ForwardIPv6.
func ForwardsIPv6ByInterface() bool {
	_, err := ReadSysctl(ForwardIPv6("all").Path)
	return err == nil
}

// adaptForwarding replaces the sysctls of ForwardIPv6 with the global Forwarding6 if the kernel cannot enable IPv6
// forwarding for single interfaces.
func (u undo) adaptForwarding(want []Sysctl) ([]Sysctl, error) {
	perInterface := func(s Sysctl) bool { return path.Base(s.Path) == forceForwarding }
	first := slices.IndexFunc(want, perInterface)
	if first < 0 {
		return want, nil
	}
	_, err := u.sys.readSysctl(want[first].Path)
	if err == nil { // the kernel has the sysctl
		return want, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return want, err
	}
	want = slices.Clone(want)
	want[first] = Sysctl{Forwarding6, "1"}
	return slices.DeleteFunc(want, perInterface), nil
}

// forcedForwarding returns the enabled sysctls of ForwardIPv6. The kernel disables them together with
// Forwarding6.
func (u undo) forcedForwarding() ([]Sysctl, error) {
	names, err := u.sys.interfaces("net/ipv6/conf")
	if err != nil {
		return nil, err
	}
	var on []Sysctl
	for _, name := range names {
		s := ForwardIPv6(name)
		current, err := u.sys.readSysctl(s.Path)
		if err == nil && strings.TrimSpace(current) != "0" {
			on = append(on, Sysctl{s.Path, current})
		}
	}
	return on, nil
}

// keepAdvertisements inserts accept_ra = 2 before Forwarding6 for each interface that currently accepts Router
// Advertisements. Otherwise an interface that forwards would ignore them, and the kernel would remove the default
// routes that it learned (addrconf_fixup_forwarding and rt6_purge_dflt_routers in the kernel). It is safe to call
// keepAdvertisements repeatedly.
func (u undo) keepAdvertisements(want []Sysctl) ([]Sysctl, error) {
	at := slices.Index(want, Sysctl{Forwarding6, "1"})
	if at < 0 {
		return want, nil
	}
	names, err := u.sys.interfaces("net/ipv6/conf")
	if err != nil {
		return nil, err
	}
	var inserted []Sysctl
	for _, name := range names {
		path := "net/ipv6/conf/" + name + "/"
		if name == "all" || hasPath(want, path+"accept_ra") {
			continue
		}
		accept, err := u.sys.readSysctl(path + "accept_ra")
		if err != nil {
			return nil, err
		}
		forwarding, err := u.sys.readSysctl(path + "forwarding")
		if err != nil {
			return nil, err
		}
		acceptsAlways := accept == "2" // set by an earlier call, or already correct
		acceptsNow := accept == "1" && forwarding == "0"
		if acceptsAlways || acceptsNow {
			inserted = append(inserted, Sysctl{path + "accept_ra", "2"})
		}
	}
	return slices.Concat(want[:at], inserted, want[at:]), nil
}

// sideEffects returns entries for the sysctls that the kernel changes together with s, whose present value is the
// argument current. Setting Forwarding6 also changes the forwarding sysctl of every interface and of conf/default
// (addrconf_fixup_forwarding in the kernel).
func (u undo) sideEffects(s Sysctl, current string) ([]undoEntry, error) {
	if s.Path != Forwarding6 || sameValue(current, s.Value) {
		return nil, nil
	}
	names, err := u.sys.interfaces("net/ipv6/conf")
	if err != nil {
		return nil, err
	}
	var entries []undoEntry
	for _, name := range names {
		path := "net/ipv6/conf/" + name + "/forwarding"
		if path == Forwarding6 {
			continue
		}
		earlier, err := u.sys.readSysctl(path)
		if err != nil {
			return nil, err
		}
		// Along lists the value after s is set, and the value after s is restored.
		along := []string{s.Value, current}
		entries = append(entries, undoEntry{Path: path, Earlier: earlier, Cause: s.Path, Along: along})
	}
	return entries, nil
}

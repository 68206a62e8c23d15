package doctor

import "strings"

// confName returns the name of an interface's kernel parameter for sysctl(8), which expects a
// slash for each dot in the interface's name: net.ipv4.conf.eth0/100.rp_filter.
func confName(family, ifname, key string) string {
	return "net." + family + ".conf." + strings.ReplaceAll(ifname, ".", "/") + "." + key
}

// ipvsSettingOff reports whether the kernel parameter net.ipv4.vs.NAME is known to be 0.
func (e *examination) ipvsSettingOff(name string) bool {
	value, known := e.Host.Number("net/ipv4/vs/" + name)
	return known && value == 0
}

package netif

import (
	"maps"
	"testing"
	"testing/fstest"
)

func TestFindModule(t *testing.T) {
	file := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }
	const dependencies = "kernel/net/ipv4/ipip.ko.xz: kernel/net/ipv4/tunnel4.ko.xz\nkernel/x/a-b.ko:\n"
	host := fstest.MapFS{
		"proc/modules":                      file("ip_vs_rr 16384 0 - Live 0x0\nip_vs 200704 2 ip_vs_rr, Live 0x0\n"),
		"proc/sys/kernel/osrelease":         file("6.1.0\n"),
		"sys/module/bridge/parameters/x":    file("0"),
		"lib/modules/6.1.0/modules.dep":     file(dependencies),
		"lib/modules/6.1.0/modules.builtin": file("kernel/net/ipv4/gre.ko\n"),
	}
	container := fstest.MapFS{"proc/modules": file("ip_vs 1 0 - Live 0x0\n"), "proc/sys/kernel/osrelease": file("6.1.0\n")}
	containerWithout := fstest.MapFS{"proc/modules": file(""), "proc/sys/kernel/osrelease": file("6.1.0\n")}
	monolith := fstest.MapFS{"proc/sys/kernel/osrelease": file("6.1.0\n"), "sys/module/ip_vs/version": file("1")}
	bare := fstest.MapFS{"proc/sys/kernel/osrelease": file("6.1.0\n")}
	forbidden := maps.Clone(host)
	forbidden["proc/sys/kernel/modules_disabled"] = file("1\n")
	tests := []struct {
		name   string
		root   fstest.MapFS
		module string
		want   ModuleState
	}{
		{"loaded", host, "ip_vs", ModuleLoaded},
		{"a name's beginning is not the name", host, "ip_v", ModuleAbsent},
		{"in use by another is not the line's own", host, "Live", ModuleAbsent},
		{"built in with parameters", host, "bridge", ModuleBuiltIn},
		{"built in", host, "gre", ModuleBuiltIn},
		{"on disk", host, "ipip", ModuleAvailable},
		{"a dependency is not the line's own", host, "tunnel4", ModuleAbsent},
		{"dash and underscore", host, "a_b", ModuleAvailable},
		{"absent", host, "nowhere", ModuleAbsent},
		{"loaded, seen from a container", container, "ip-vs", ModuleLoaded},
		{"not loaded, seen from a container", container, "ipip", ModuleUnknown},
		{"kernel without loadable modules", monolith, "ip_vs", ModuleBuiltIn},
		{"kernel without loadable modules and without this one", bare, "ip_vs", ModuleAbsent},
		{"linked in without a trace, or not", bare, "ip_vs_wlc", ModuleUnknown},
		{"not loaded, seen from a container, and ip_vs", containerWithout, "ip_vs", ModuleUnknown},
		{"loaded before that was forbidden", forbidden, "ip_vs", ModuleLoaded},
		{"on disk, and loading is forbidden", forbidden, "ipip", ModuleAbsent},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, err := findModule(test.root, test.module)
			if err != nil || got != test.want {
				t.Errorf("%s is %q, %v, want %q", test.module, got, err, test.want)
			}
		})
	}
}

func TestPolledModuleReadsTheListsOnce(t *testing.T) {
	for other, proof := range map[string]string{
		"sys/module/other/refcnt": "sys/module/nf_tables/refcnt",
		"proc/modules":            "proc/modules",
	} {
		const list = "lib/modules/6.1.0/modules.dep"
		host := fstest.MapFS{
			"proc/sys/kernel/osrelease": {Data: []byte("6.1.0\n")},
			list:                        {Data: []byte("kernel/net/netfilter/nf_tables.ko:\n")},
			other:                       {},
		}
		m := polledModule{name: "nf_tables"}
		if m.mayBeLoaded(host) {
			t.Error("a module that is only on the disk counts as loaded")
		}
		delete(host, list) // a second reading would make the state unknown
		if m.mayBeLoaded(host) {
			t.Error("the list was read again")
		}
		host[proof] = &fstest.MapFile{Data: []byte("nf_tables 1 0\n")}
		if !m.mayBeLoaded(host) {
			t.Errorf("the module is loaded according to %s, but does not count", proof)
		}
	}
}

package keepalived

import (
	"cmp"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
)

// DefaultPath is where the distributions' packages keep keepalived's config.
const DefaultPath = configDir + "/keepalived.conf"

// AddedAddresses returns the addresses that keepalived can put on an interface if it's started with the config at
// DefaultPath, including its includes. Lines that start with @NAME count whichever node they're for. If part of the
// config can't be read, it returns the error along with the addresses from the part before.
func AddedAddresses(files fs.FS) ([]netip.Addr, error) {
	added, nodes, err := addedOn(files, "")
	for _, node := range nodes {
		more, _, nodeErr := addedOn(files, node)
		added = append(added, more...)
		err = cmp.Or(err, nodeErr)
	}
	slices.SortFunc(added, netip.Addr.Compare)
	return slices.Compact(added), err
}

// addedOn reads the config as one node would. It also returns the node names that appear after an @.
func addedOn(files fs.FS, node string) (added []netip.Addr, nodes []string, err error) {
	ignored := &notes{}
	r := &reader{files: files, node: node, notes: ignored, variables: map[string]string{}, conditions: map[string]bool{}}
	err = r.read(DefaultPath, DefaultPath)
	root := parse(r.lines, ignored)

	entries := root.entries("static_ipaddress")
	for _, instance := range root.named("vrrp_instance") {
		entries = append(entries, instance.entries("virtual_ipaddress")...)
		entries = append(entries, instance.entries("virtual_ipaddress_excluded")...)
	}
	for _, entry := range entries {
		if prefix, valid := parsePrefix(entry.name); valid {
			added = append(added, prefix.Addr())
		}
	}
	return added, slices.Sorted(maps.Keys(r.conditions)), err
}

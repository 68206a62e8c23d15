package facts

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// networkdLinks is the directory where systemd-networkd keeps a state file for each interface, named after its index.
const networkdLinks = "run/systemd/netif/links"

// readManagers finds out which of links systemd-networkd manages, and whether it's set to remove routes and rules that
// it didn't add.
func readManagers(files fs.FS, links []netif.Link) (Managers, error) {
	var m Managers
	var err error
	m.ForeignRoutes, err = systemdSetting(files, "networkd.conf", "ManageForeignRoutes")
	if err != nil {
		return m, err
	}
	m.ForeignRules, err = systemdSetting(files, "networkd.conf", "ManageForeignRoutingPolicyRules")
	if err != nil {
		return m, err
	}
	for _, l := range links {
		state, err := readSettings(files, fmt.Sprintf("%s/%d", networkdLinks, l.Index))
		if err != nil {
			return m, err
		}
		if state["NETWORK_FILE"] != "" && state["ADMIN_STATE"] != "unmanaged" {
			m.Networkd = append(m.Networkd, l.Name)
		}
	}
	return m, nil
}

// systemdSetting returns a setting from the [Network] section of a systemd config file such as networkd.conf, or "" if
// it isn't set. Drop-ins override the main file, and later drop-ins override earlier ones.
func systemdSetting(files fs.FS, file, key string) (value string, err error) {
	found := map[string]string{} // maps a drop-in name to its path; the last directory wins
	for _, directory := range []string{"usr/lib/systemd/", "usr/local/lib/systemd/", "run/systemd/", "etc/systemd/"} {
		if _, err := fs.Stat(files, directory+file); err == nil {
			found[""] = directory + file // the main file sorts before its drop-ins
		}
		dropIns, _ := fs.Glob(files, directory+file+".d/*.conf")
		for _, name := range dropIns {
			found[path.Base(name)] = name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		settings, err := readSettings(files, found[name])
		if err != nil {
			return "", err
		}
		if text, ok := settings["Network."+key]; ok {
			value = text
		}
	}
	return value, nil
}

// readSettings parses a file of KEY=VALUE lines into a map. Settings under a [Section] header are stored as
// "Section.KEY". A missing file counts as empty.
func readSettings(files fs.FS, name string) (map[string]string, error) {
	data, err := fs.ReadFile(files, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	settings := map[string]string{}
	section := ""
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if inner, ok := strings.CutPrefix(line, "["); ok {
			section = strings.TrimSuffix(inner, "]") + "."
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		key = strings.TrimSpace(key)
		value = strings.TrimSpace(value)
		settings[section+key] = strings.Trim(value, `"`)
	}
	return settings, nil
}

// otherManagers lists the process names of other daemons that manage VIPs or the IPVS table.
var otherManagers = []string{"keepalived", "ldirectord", "ucarp", "vrrpd", "uvrrpd", "seesaw_engine", "seesaw_ncc"}

// readOtherManagers returns the sorted names of the daemons in otherManagers, such as keepalived, that are running in
// the calling thread's network namespace. It skips processes that it can't read, because a process can exit at any
// time.
func readOtherManagers() ([]string, error) {
	own, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("reading this network namespace: %w", err)
	}
	folders, _ := filepath.Glob("/proc/[1-9]*") // fails only for an invalid pattern
	var found []string
	for _, folder := range folders {
		comm, err := os.ReadFile(filepath.Join(folder, "comm"))
		if err != nil {
			continue
		}
		program := strings.TrimSpace(string(comm))
		if !slices.Contains(otherManagers, program) || slices.Contains(found, program) {
			continue
		}
		nsPath := filepath.Join(folder, "ns", "net")
		if ns, err := os.Readlink(nsPath); err == nil && ns == own {
			found = append(found, program)
		}
	}
	slices.Sort(found)
	return found, nil
}

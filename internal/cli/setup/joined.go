package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon/admission"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Joined has the files that haldir join has received, which work on this host and replace nothing of another pair.
type Joined struct {
	Config *config.Config
	// Added has the addresses of this host that are in the pools of Config, but not in the nodes' config.
	Added []netip.Addr
	files []config.Text // in the order in which to write them
}

// Missing returns the addresses that a config's pools would need to make this host a real server.
type Missing func(*config.Config) []netip.Addr

// Accept checks a node's answer against the token and this host. It changes nothing.
func Accept(here source.File, token secret.Token, welcome api.Welcome, missing Missing) (*Joined, error) {
	if welcome.RealServer != token.ForRealServers() {
		return nil, fmt.Errorf("the answer is for another kind of machine than the token is, so a host that has this "+
			"token may be posing as the node%s", phrase.Remedy("see SECURITY.md, and get a token for only this host"))
	}
	if len(welcome.Files) == 0 {
		return nil, fmt.Errorf("%s has sent no config", welcome.From)
	}
	placed, err := load.Placed(here.Path, welcome.Files)
	if err != nil {
		return nil, err
	}
	options := here.Options(!welcome.RealServer)
	options.Ahead = true
	cfg, err := load.Texts(placed, options)
	var added []netip.Addr
	if err == nil && welcome.RealServer { // another real server may have answered, so take no script or other setting
		added = missing(cfg)
		addToPools(cfg.Services, added)
		placed = []config.Text{{Name: placed[0].Name, Text: admission.RealServerConfig(cfg)}}
		cfg, err = load.Texts(placed, options)
	}
	if err != nil {
		return nil, fmt.Errorf("%w\nThat's the config from %s. Either fix this host, or change the config there and "+
			"reload it. Then repeat this command", err, welcome.From)
	}
	if !welcome.RealServer && cfg.Node == welcome.From {
		return nil, fmt.Errorf("the config would make this host %s too%s", cfg.Node,
			phrase.Remedyf("remove [node] name from the config on %s, and reload it", cfg.Node))
	}

	j := &Joined{Config: cfg, Added: added, files: placed}
	if !welcome.RealServer {
		j.files = append(j.files, config.Text{Name: KeyPath(here.Path), Text: welcome.Key})
	}
	slices.Reverse(j.files) // haldir.toml comes last, because only a new file is easy to take back
	dropIns, err := load.DropIns(here.Path)
	if err != nil {
		return nil, err
	}
	for _, name := range append(dropIns, here.Path, KeyPath(here.Path)) {
		isUnused := welcome.RealServer && name == KeyPath(here.Path)
		if !isUnused && !j.mayReplace(name, here) {
			return nil, fmt.Errorf("%s exists and isn't the one from %s, so it may be another pair's%s",
				name, welcome.From, phrase.Remedy("if nothing needs it, move it away and repeat this command"))
		}
	}
	return j, nil
}

// addToPools adds each address to every service that has a server of its IP family, with that server's port.
func addToPools(services []config.Service, addresses []netip.Addr) {
	for i, service := range services {
		for _, address := range addresses {
			sameFamily := func(r config.Real) bool { return r.Address.Is4() == address.Is4() }
			if other, found := slicesx.Find(service.RemoteServers(), sameFamily); found {
				services[i].Real = append(services[i].Real, config.Real{Address: address, Port: other.Port})
			}
		}
	}
}

// mayReplace reports whether a file is missing, the same as the new one, the package's example, or what an earlier
// haldir join has written for a real server of one of the same VIPs.
func (j *Joined) mayReplace(name string, here source.File) bool {
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	text, _ := os.ReadFile(name) // an unreadable file matches nothing
	switch {
	case slices.Contains(j.files, config.Text{Name: name, Text: string(text)}):
		return true
	case name != here.Path:
		return false
	case strings.HasPrefix(string(text), admission.RealServerHeading):
		earlier, err := here.Load()
		isOurs := func(vip netip.Addr) bool { return slices.Contains(j.Config.VIPs(), vip) }
		return err == nil && slices.ContainsFunc(earlier.VIPs(), isOurs)
	}
	return IsExample(name)
}

// Write installs the files. If it fails, it leaves no new file behind.
func (j *Joined) Write() error { return install(j.files) }

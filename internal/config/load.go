package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Load reads and checks the configuration at path, which is a file or the folder of a haldir.toml.
// The files conf.d/*.toml next to a haldir.toml are a part of it.
//
// If the configuration is wrong, the error has the type Diagnostics and contains all errors in the order
// of the files. Any other error means that a file or the host could not be read.
func Load(path string, opt Options) (*Config, error) {
	sources, err := readSources(path, opt)
	if err != nil {
		return nil, err
	}
	c, err := loadSources(sources, opt)
	if err != nil {
		return nil, err
	}
	c.Warnings = slices.Concat(c.Warnings, warnAside(path, len(c.Files)), warnExposed(sources))
	c.Warnings.sort()
	return c, nil
}

// LoadTexts is like Load, for texts that were read before, such as Config.Texts. It reads no files.
func LoadTexts(texts []Text, opt Options) (*Config, error) {
	if len(texts) == 0 {
		return nil, errors.New("the configuration has no files")
	}
	sources := make([]*source, len(texts))
	for i, t := range texts {
		sources[i] = &source{name: t.Name, rank: i, text: t.Text}
	}
	return loadSources(sources, opt)
}

func loadSources(sources []*source, opt Options) (*Config, error) {
	c, err := newLoader(opt).load(sources)
	if err == nil || !opt.Begins || len(sources) == 1 {
		return c, err
	}
	alone, wrong := newLoader(opt).load(sources[:1])
	if wrong != nil {
		return nil, err
	}
	alone.leaveOut(sources, err)
	return alone, nil
}

// leaveOut records why c consists only of the first file. It keeps the texts of all files, so that
// reading them again has the same result.
func (c *Config) leaveOut(sources []*source, why error) {
	first, more, _ := strings.Cut(why.Error(), "\n")
	if more != "" {
		first += "; …"
	}
	said := Diagnostic{File: filepath.Dir(sources[1].name), Message: "ignored, because it makes the configuration wrong: " + first}
	c.LeftOut, c.Warnings = said.Error(), append(Diagnostics{said}, c.Warnings...)
	c.Texts = textsIn(sources)
}

// document is the whole configuration as it was read, with everything that follows from it.
// Rules check it, and change only its report.
type document struct {
	opt  Options
	host *host
	node string // the name of this node
	here bool   // whether this host is, or has to be, a director

	main     *source // the first file
	head     *table  // [node], or nil
	vrrp     []*vrrpBlock
	groups   []*groupBlock
	services []*serviceBlock
	sync     *syncBlock                // or nil
	config   Config                    // the result
	deferred []rule                    // checks of single values against this host
	unread   findings                  // secrets whose files or credentials could not be read
	networks []HostAddress             // see ownNetworks
	holders  map[netip.Addr]*vrrpBlock // by virtual address
	report   findings                  // of the rules

	// The result of Options.Interfaces.
	interfaces []string
	unlisted   error

	// These flags are set if an error may have hidden virtual addresses or node names. Rules then do not report
	// addresses or names as missing, so that one mistake causes only one message.
	vipsUnknown  bool
	nodesUnknown bool
	readErrors   bool // whether reading has found any error
}

// loader reads the files into a document.
type loader struct {
	document
	found   reading
	pending []*table // [[service]] tables, which are read when the virtual addresses are known
	tables  firsts[string]
}

func newLoader(opt Options) *loader {
	l := &loader{
		document: document{opt: opt, host: newHost(opt)},
		found:    reading{known: opt.Known.Secrets},
		tables:   firsts[string]{},
	}
	marksKeys.presets(&l.config)
	return l
}

func (l *loader) load(sources []*source) (*Config, error) {
	if err := l.read(sources); err != nil {
		return nil, err
	}
	found := slices.Concat(l.found.findings, l.check(rules()), l.checkSecrets())
	if wrong := found.diagnose(isError); len(wrong) > 0 {
		return nil, wrong
	}
	c := l.config
	c.Faults, c.Warnings = found.diagnose(isFault), found.diagnose(isWarning)
	c.HostValues = HostValues{c.Node, l.host.results, c.Secrets}
	c.digest, c.nodes = sync.OnceValue(c.makeDigest), sync.OnceValue(c.findNodes)
	return &c, nil
}

// read makes the document.
func (l *loader) read(sources []*source) error {
	l.readBlocks(sources)
	l.resolveVIPs()
	for _, b := range l.vrrp {
		b.VRRP.Interface, b.VRRP.InterfaceTemplate = l.interfaceOf(&b.iface)
	}
	if l.sync != nil {
		l.sync.Interface, l.sync.InterfaceTemplate = l.interfaceOf(&l.sync.iface)
	}
	l.services = each(l.pending, l.decodeService)
	var err error
	if l.node, err = l.nodeName(); err == nil {
		l.complete(sources)
	}
	return err
}

// complete derives what depends on several blocks, and makes the result.
func (l *loader) complete(sources []*source) {
	l.main = sources[0]
	l.readErrors, l.unread = l.found.haveErrors(), l.found.unread
	l.here = l.opt.RequireDirector || slices.ContainsFunc(l.vrrp, l.takesPart)
	l.networks = l.ownNetworks()
	if l.opt.Interfaces != nil {
		l.interfaces, l.unlisted = l.opt.Interfaces()
	}
	c := &l.config
	c.Node = l.node
	c.Files = each(sources, func(s *source) string { return s.name })
	c.Texts, c.Secrets = textsIn(sources), l.found.secrets
	l.holders = map[netip.Addr]*vrrpBlock{}
	for _, b := range l.vrrp {
		for _, a := range b.VRRP.VIPs() {
			l.holders[a] = b
		}
		b.VRRP.Priority = b.Priorities.For(l.node)
		if b.Six() && !b.hasBothFamilies() {
			b.VRRP.Checksum = "" // IPv6 has only one form
		}
		c.VRRP = append(c.VRRP, b.VRRP)
		c.heads = append(c.heads, finding{place: b.place}.diagnostic())
	}
	c.SyncGroups = each(l.groups, func(g *groupBlock) SyncGroup { return g.SyncGroup })
	c.Services = make([]Service, len(l.services))
	for i, b := range l.services {
		l.finishService(b)
		c.Services[i] = b.Service
	}
	if l.sync != nil {
		c.Sync = &l.sync.ConnectionSync
	}
}

func textsIn(sources []*source) []Text {
	return each(sources, func(s *source) Text { return Text{Name: s.name, Text: s.text} })
}

// readBlocks reads all files, except for the services, which need the virtual addresses.
func (l *loader) readBlocks(sources []*source) {
	for _, src := range sources {
		if top := parseSource(src, &l.found); top == nil || !l.readFile(top) {
			l.vipsUnknown, l.nodesUnknown = true, true
		}
	}
}

// readFile reads the tables of one file. It returns false if an error may hide a [[vrrp]] block.
func (l *loader) readFile(top *table) bool {
	single := func(name string, read func(*table)) {
		if t := top.table(name); t != nil {
			l.tables.claim(name, t.as(theBlock), &l.found.findings, problem{message: "the table [" + name + "] exists already"})
			read(t)
		}
	}
	single("node", func(t *table) {
		t.fill(nodeKeys, &l.config)
		l.head = t
	})
	blocks, ok := top.tables("vrrp")
	l.vrrp = append(l.vrrp, each(blocks, l.decodeVRRP)...)
	groups, _ := top.tables("sync_group")
	l.groups = append(l.groups, each(groups, l.decodeGroup)...)
	services, _ := top.tables("service")
	l.pending = append(l.pending, services...)
	single("connection_sync", l.decodeConnectionSync)
	single("ipvs", func(t *table) { t.fill(ipvsKeys, &l.config) })
	single("checks", func(t *table) { t.fill(marksKeys, &l.config) })
	single("api", l.decodeAPI)
	top.finish()
	return ok && !slices.Contains(top.meant, "vrrp") && (len(top.meant) == 0 || len(l.vrrp) > 0)
}

// nodeName returns Config.Node.
func (l *loader) nodeName() (string, error) {
	if name := cmp.Or(l.opt.Node, l.config.Node); name != "" {
		return name, nil
	}
	l.config.NamedByHost = true
	if l.opt.Known.Node != "" {
		return l.opt.Known.Node, nil
	}
	name, err := l.opt.shortHostname()
	if err != nil {
		return "", fmt.Errorf("reading the host name, which is the name of this node: %w", err)
	}
	return name, nil
}

// ShortHostname returns the name that this host now has, up to its first dot.
func ShortHostname() (string, error) { return Options{}.shortHostname() }

// shortHostname returns this host's name up to its first dot.
func (o Options) shortHostname() (string, error) {
	hostname := o.Hostname
	if hostname == nil {
		hostname = os.Hostname
	}
	name, err := hostname()
	if err == nil && name == "" {
		err = errors.New("it is empty")
	}
	name, _, _ = strings.Cut(name, ".")
	return name, err
}

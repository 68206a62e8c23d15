// Package admission lets machines join a pair with a token. It keeps the pending tokens, which only exist in memory,
// and decides which files each machine gets. SECURITY.md describes what a token protects.
package admission

import (
	"crypto/tls"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Desk issues tokens and implements api.Admitter. It's safe for concurrent use.
type Desk struct {
	// Config returns the running config, and whether a change to it is waiting to be confirmed.
	Config func() (c *config.Config, unconfirmed bool)
	// Edited reads the config from disk. Real servers get that one, because they need a new VIP before the nodes do.
	Edited func() (*config.Config, error)
	// KeyFile returns the text of the pair key's file.
	KeyFile   func() (secret.Text, error)
	Addresses func() ([]load.HostAddress, error)
	Now       func() time.Time
	Record    func(journal.Event)

	mu      sync.Mutex
	pending map[string]*invitation // by the token's ID
}

// invitation is a token. It stays until it expires, so that a machine learns if another host has used it.
type invitation struct {
	tls         *tls.Config
	until       time.Time
	realServers bool
	key         secret.Text // the pair key's file when the token was issued
	ports       api.Ports
	machines    map[string]*use // by node name or address
}

// use says how far a machine has got with a token.
type use struct {
	from    netip.Addr // where it has first asked from; nobody else can use the token under its name
	fetched bool       // it has got its files
	spent   bool       // it has saved them
}

// Issue returns a token for the real servers in the request and another one for the nodes, so that a real server can't
// get the pair key. These revoke every earlier token that names one of the machines. by names the operator.
func (d *Desk) Issue(request api.TokenRequest, by string) (result api.TokenResult, err error) {
	c, _ := d.Config()
	nodes, servers, err := classify(c, d.editedConfig, request.Machines)
	if err != nil {
		return result, err
	}
	own, err := d.Addresses()
	if err != nil {
		return result, err
	}
	for _, i := range []api.Invitation{{Machines: servers, RealServers: true}, {Machines: nodes}} {
		if len(i.Machines) == 0 {
			continue
		}
		token := secret.NewToken(i.RealServers)
		i.Token, i.Until, i.Address = token.Reveal(), d.Now().Add(api.TokenLife), contactAddress(c, own, i)
		if err := d.add(token, i, request.Ports); err != nil {
			return result, err
		}
		d.Record(journal.Event{Kind: journal.KindOperator, Subject: "token", To: strings.Join(i.Machines, " "), By: by})
		result.Invitations = append(result.Invitations, i)
	}
	return result, nil
}

func (d *Desk) add(token secret.Token, i api.Invitation, ports api.Ports) error {
	secured, err := token.TLS()
	if err != nil {
		return err
	}
	key, err := d.KeyFile()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	added := &invitation{
		tls: secured, until: i.Until, realServers: i.RealServers, key: key, ports: ports, machines: map[string]*use{},
	}
	for _, machine := range i.Machines {
		added.machines[machine] = new(use)
		maps.DeleteFunc(d.pending, func(_ string, earlier *invitation) bool { return earlier.machines[machine] != nil })
	}
	if d.pending == nil {
		d.pending = make(map[string]*invitation)
	}
	d.pending[token.ID()] = added
	return nil
}

// settledConfig returns the running config, unless a node that got it would soon be out of date.
func (d *Desk) settledConfig() (*config.Config, error) {
	c, unconfirmed := d.Config()
	switch {
	case unconfirmed:
		return nil, api.Invalid("a config change on %s isn't confirmed yet%s",
			c.Node, phrase.Remedyf("run haldir confirm or haldir rollback on %s", c.Node))
	case c.LeftOut != "":
		return nil, api.Invalid("%s only runs a part of its config%s",
			c.Node, phrase.Remedyf("fix what haldir check finds on %s, and reload", c.Node))
	}
	return c, nil
}

// editedConfig returns the config on disk. Its errors may quote secrets, so they aren't for a real server.
func (d *Desk) editedConfig() (*config.Config, error) {
	edited, err := d.Edited()
	if err != nil {
		c, _ := d.Config()
		return nil, api.Invalid("the config files on %s have a mistake%s",
			c.Node, phrase.Remedyf("fix what haldir check finds on %s", c.Node))
	}
	return edited, nil
}

// find returns a token, unless it has expired or the pair key has changed. The caller must hold d.mu.
func (d *Desk) find(tokenID string) (*invitation, error) {
	now := d.Now()
	maps.DeleteFunc(d.pending, func(_ string, i *invitation) bool { return !now.Before(i.until) })
	i := d.pending[tokenID]
	if i == nil {
		return nil, errNotPending
	}
	if key, err := d.KeyFile(); err != nil || key != i.key {
		delete(d.pending, tokenID)
		return nil, errNotPending
	}
	return i, nil
}

var errNotPending = errors.New("the token has expired or has been revoked")

// TLS implements api.Admitter.
func (d *Desk) TLS(tokenID string) (*tls.Config, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i, err := d.find(tokenID)
	if err != nil {
		return nil, err
	}
	return i.tls, nil
}

// Admit implements api.Admitter.
func (d *Desk) Admit(b api.Bearer, who api.Applicant) (api.Welcome, error) {
	c, _ := d.Config()
	i, names, err := d.claim(c, b, who)
	if err != nil {
		return api.Welcome{}, err
	}
	var welcome api.Welcome
	if i.realServers {
		welcome, err = d.welcomeRealServer()
	} else {
		welcome, err = d.welcomeNode(i)
	}
	if err != nil {
		return api.Welcome{}, err
	}
	welcome.From = c.Node
	if d.noteFetch(i, names) { // repeats could push everything else out of the journal
		d.Record(journal.Event{Kind: journal.KindOperator, Subject: "join", To: names[0], By: b.From.String()})
	}
	return welcome, nil
}

// noteFetch notes that a machine gets its files, and reports whether that's the first time.
func (d *Desk) noteFetch(i *invitation, names []string) (isFirst bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range names {
		isFirst = isFirst || !i.machines[name].fetched
		i.machines[name].fetched = true
	}
	return isFirst
}

func (d *Desk) welcomeNode(i *invitation) (api.Welcome, error) {
	c, err := d.settledConfig()
	if err != nil {
		return api.Welcome{}, err
	}
	return api.Welcome{Files: c.Texts, Key: string(i.key), Ports: i.ports}, nil
}

func (d *Desk) welcomeRealServer() (api.Welcome, error) {
	c, err := d.editedConfig()
	if err != nil {
		return api.Welcome{}, err
	}
	return api.Welcome{RealServer: true, Files: []config.Text{{Name: "haldir.toml", Text: RealServerConfig(c)}}}, nil
}

// Spend implements api.Admitter.
func (d *Desk) Spend(b api.Bearer, who api.Applicant) error {
	c, _ := d.Config()
	i, names, err := d.claim(c, b, who)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range names {
		i.machines[name].spent = true
	}
	return nil
}

// claim returns the bearer's token and the applicant's names in it, and reserves those for the bearer's address.
func (d *Desk) claim(c *config.Config, b api.Bearer, who api.Applicant) (*invitation, []string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i, err := d.find(b.TokenID)
	if err != nil {
		return nil, nil, api.Invalid("%v%s", err, phrase.Remedyf("run haldir token on %s", c.Node))
	}
	names, err := i.namesOf(c, who)
	if err != nil {
		if len(i.waiting()) > 0 {
			return nil, nil, err
		}
		names = i.invited() // the error describes the config, and a spent token only gets the warning
	}
	for _, name := range names {
		if first := i.machines[name]; first.spent || (first.from.IsValid() && first.from != b.From) {
			return nil, nil, api.Invalid("a host at %s has already used this token as %s, and got its files%s",
				first.from, name, phrase.Remedyf("if you know why, run haldir token %s on %s; if not, see SECURITY.md",
					name, c.Node))
		}
	}
	for _, name := range names {
		i.machines[name].from = b.From
	}
	return i, names, nil
}

func (i *invitation) invited() []string { return slices.Sorted(maps.Keys(i.machines)) }

// waiting returns the machines that haven't joined yet.
func (i *invitation) waiting() []string {
	return slicesx.Filter(i.invited(), func(name string) bool { return !i.machines[name].spent })
}

// namesOf returns the applicant's entries in i.machines, or explains why it has none.
func (i *invitation) namesOf(c *config.Config, who api.Applicant) ([]string, error) {
	invited := i.invited()
	isNode := slices.Contains(c.Nodes(), who.Name)
	if !i.realServers {
		if !mayBeNode(c, who.Name) {
			likely := append(i.waiting(), invited...)[0]
			return nil, api.Invalid("this host is called %q, but the config's nodes are %s%s", who.Name,
				phrase.And(c.Nodes()), phrase.Remedyf("if this is %s, run hostnamectl set-hostname %[1]s; "+
					"otherwise fix priority on %s, reload, and run haldir token there", likely, c.Node))
		}
		if !slices.Contains(invited, who.Name) {
			return nil, api.Invalid("this token is for %s, but this host is %q%s",
				phrase.And(invited), who.Name, phrase.Remedyf("run haldir token %s on %s", who.Name, c.Node))
		}
		return []string{who.Name}, nil
	}

	if isNode {
		return nil, api.Invalid("this token is for real servers, but %s is a node%s",
			who.Name, phrase.Remedyf("use the token for %s, which sets up its server too", who.Name))
	}
	addresses := slicesx.Map(who.Addresses, netip.Addr.String)
	names := slicesx.Filter(invited, func(address string) bool { return slices.Contains(addresses, address) })
	if len(names) == 0 {
		return nil, api.Invalid("this token is for %s, but this host has %s%s", phrase.Few(invited),
			phrase.Few(addresses), phrase.Remedyf("run haldir token with this host's address on %s", c.Node))
	}
	return names, nil
}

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

// invitation is a pending token.
type invitation struct {
	tls         *tls.Config
	until       time.Time
	realServers bool
	// machines has the node names or addresses that haven't joined yet. Once one of them has asked for its files, its
	// value is the address that it asked from, and nobody else can use the token under that name.
	machines map[string]netip.Addr
}

// Issue returns a token for the real servers in the request and another one for the nodes, so that a real server can't
// get the pair key. These replace any earlier tokens for the same machines. by names the operator.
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
		token := secret.NewToken()
		i.Token, i.Until, i.Address = token.Reveal(), d.Now().Add(api.TokenLife), contactAddress(c, own, i)
		if err := d.add(token, i); err != nil {
			return result, err
		}
		d.Record(journal.Event{Kind: journal.KindOperator, Subject: "token", To: strings.Join(i.Machines, " "), By: by})
		result.Invitations = append(result.Invitations, i)
	}
	return result, nil
}

func (d *Desk) add(token secret.Token, i api.Invitation) error {
	secured, err := token.TLS()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	added := &invitation{tls: secured, until: i.Until, realServers: i.RealServers, machines: map[string]netip.Addr{}}
	for _, machine := range i.Machines {
		added.machines[machine] = netip.Addr{}
		for _, earlier := range d.pending {
			delete(earlier.machines, machine)
		}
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

// find returns a pending token, after dropping those that have expired or are used up. The caller must hold d.mu.
func (d *Desk) find(tokenID string) (*invitation, error) {
	now := d.Now()
	maps.DeleteFunc(d.pending, func(_ string, i *invitation) bool { return len(i.machines) == 0 || !now.Before(i.until) })
	if i := d.pending[tokenID]; i != nil {
		return i, nil
	}
	return nil, errNotPending
}

var errNotPending = errors.New("the token has expired or has been used")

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
	prepare := d.welcomeNode
	if i.realServers {
		prepare = d.welcomeRealServer
	}
	welcome, err := prepare()
	if err != nil {
		return api.Welcome{}, err
	}
	welcome.From = c.Node
	d.Record(journal.Event{Kind: journal.KindOperator, Subject: "join", To: names[0], By: b.From.String()})
	return welcome, nil
}

func (d *Desk) welcomeNode() (api.Welcome, error) {
	c, err := d.settledConfig()
	if err != nil {
		return api.Welcome{}, err
	}
	key, err := d.KeyFile()
	return api.Welcome{Files: c.Texts, Key: string(key)}, err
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
		delete(i.machines, name)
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
		return nil, nil, err
	}
	for _, name := range names {
		if first := i.machines[name]; first.IsValid() && first != b.From {
			return nil, nil, api.Invalid("a host at %s has already used this token as %s, and got its files%s",
				first, name, phrase.Remedyf("if you know why, run haldir token %s on %s; if not, see SECURITY.md",
					name, c.Node))
		}
	}
	for _, name := range names {
		i.machines[name] = b.From
	}
	return i, names, nil
}

// namesOf returns the applicant's entries in i.machines, or explains why it has none.
func (i *invitation) namesOf(c *config.Config, who api.Applicant) ([]string, error) {
	waiting := slices.Sorted(maps.Keys(i.machines))
	isNode := slices.Contains(c.Nodes(), who.Name)
	if !i.realServers {
		if !mayBeNode(c, who.Name) {
			return nil, api.Invalid("this host is called %q, but the config's nodes are %s%s", who.Name,
				phrase.And(c.Nodes()), phrase.Remedyf("if this is %s, run hostnamectl set-hostname %[1]s; "+
					"otherwise fix priority on %s, reload, and run haldir token there", waiting[0], c.Node))
		}
		if !slices.Contains(waiting, who.Name) {
			return nil, api.Invalid("this token is for %s, but this host is %q%s",
				phrase.And(waiting), who.Name, phrase.Remedyf("run haldir token %s on %s", who.Name, c.Node))
		}
		return []string{who.Name}, nil
	}

	if isNode {
		return nil, api.Invalid("this token is for real servers, but %s is a node%s",
			who.Name, phrase.Remedyf("use the token for %s, which sets up its server too", who.Name))
	}
	addresses := slicesx.Map(who.Addresses, netip.Addr.String)
	names := slicesx.Filter(waiting, func(address string) bool { return slices.Contains(addresses, address) })
	if len(names) == 0 {
		return nil, api.Invalid("this token is for %s, but this host has %s%s", phrase.Few(waiting),
			phrase.Few(addresses), phrase.Remedyf("run haldir token with this host's address on %s", c.Node))
	}
	return names, nil
}

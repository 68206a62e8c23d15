package load

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

const movedLegal = `an address without prefix length, as in "203.0.113.10"`

// decodeMove reads the table "move". It returns nil if there is none.
func (l *loader) decodeMove(t *table, blockHasAddresses bool) *config.Move {
	c := t.table("move")
	if c == nil {
		return nil
	}
	m := &config.Move{}
	moveKeys.setDefaults(m)
	c.fill(moveKeys, m)
	m.Take = l.decodeProgram(c, "take", m.User)
	m.Here = l.decodeProgram(c, "here", m.User)
	noAddresses := c.child("addresses") == nil && !blockHasAddresses
	if noAddresses && !c.hasUnknownKeys() {
		c.found.add(c.as(theBlock), problem{
			message: "the virtual router has no addresses, so the ones that clients use are missing",
			legal:   `addresses = ["203.0.113.10"] in this table`,
		})
	}
	refuseTwice := refuseDuplicates[netip.Addr]("this address occurs twice", movedLegal)
	addresses, _ := readList(c, "addresses", parsed[netip.Addr]{movedLegal, parseMoved}, refuseTwice)
	m.Addresses = parsedValues(addresses)
	return m
}

// parseMoved reads an address that clients use.
func parseMoved(text string) (netip.Addr, problem) {
	address, err := netip.ParseAddr(text)
	if err != nil {
		return address, problem{
			message:    "not an address" + reason(err),
			legal:      movedLegal,
			suggestion: withoutLength(text),
		}
	}
	return address, checkHost(address, movedLegal)
}

// canonicalMove returns m in the form that it has in a configuration file.
func canonicalMove(m *config.Move) map[string]any {
	if m == nil {
		return nil
	}
	return withoutEmpty(map[string]any{
		"take":      []string(m.Take),
		"here":      []string(m.Here),
		"addresses": sortedText(m.Addresses, netip.Addr.Compare),
		"user":      m.User,
		"timeout":   phrase.Duration(m.Timeout, phrase.Exact),
	})
}

package config

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"sync"
)

// Sum is the SHA-256 of a part of a configuration.
type Sum = [sha256.Size]byte

// Digester hashes the canonical form of the parts of a configuration, which depends on the keys of the files.
type Digester interface {
	// Head covers everything except the services.
	Head(*Config) Sum
	Service(*Service) Sum
}

// digest is the digest of a configuration, which is computed on first use.
type digest struct {
	config   *Config
	once     sync.Once
	text     string       // in hexadecimal; empty without a Digester
	services []serviceSum // sorted by name
}

type serviceSum struct {
	*Service
	sum Sum
}

// Digest returns the SHA-256, in hexadecimal, of the canonical config. Nodes use it to compare their configs. The first
// call computes it. Without a Digester it is empty.
func (c *Config) Digest() string { return c.digestWith(nil).text }

// DigestAfter returns the same as Digest, but hashes only the services that differ from those of an earlier
// configuration.
func (c *Config) DigestAfter(earlier *Config) string {
	known := earlier.digestWith(nil).services
	return c.digestWith(known).text
}

// digestWith returns the digest, and computes it if necessary. It reuses the sums in known, which is sorted by name,
// for the services that have not changed.
func (c *Config) digestWith(known []serviceSum) *digest {
	d := c.digest
	if d == nil {
		d = &digest{config: c}
	}
	d.once.Do(func() { d.compute(known) })
	return d
}

// compute combines the sum of the head with those of the services, in the order of their names. Other releases
// compute the same value, so it must not change.
func (d *digest) compute(known []serviceSum) {
	c := d.config
	if c.Digester == nil {
		return
	}
	d.services = make([]serviceSum, len(c.Services))
	for i := range c.Services {
		d.services[i].Service = &c.Services[i]
	}
	slices.SortFunc(d.services, func(a, b serviceSum) int {
		return strings.Compare(a.Name, b.Name)
	})

	all := sha256.New()
	head := c.Digester.Head(c)
	all.Write(head[:])
	for i := range d.services {
		s := &d.services[i]
		for len(known) > 0 && known[0].Name < s.Name {
			known = known[1:]
		}
		unchanged := len(known) > 0 && known[0].equal(s.Service)
		if unchanged {
			s.sum = known[0].sum
		} else {
			s.sum = c.Digester.Service(s.Service)
		}
		all.Write(s.sum[:])
	}
	d.text = hex.EncodeToString(all.Sum(nil))
}

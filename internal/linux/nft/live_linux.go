package nft

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Live is what the kernel has under the name of a Table.
type Live struct {
	Exists  bool
	Dormant bool // its chains get no packets
	Sets    []Set
	// Chains lists all chains. One that has no hook has no Type, and neither has one that drops by default.
	Chains []Chain
}

// ReadTable reads the table with the family and name of the given one. It reads the elements of only those constant sets
// that the given table has. A kernel without nftables, or without that family, has no tables.
func ReadTable(ctx context.Context, table Table) (Live, error) {
	s, err := dial()
	if Unsupported(err) {
		return Live{}, nil
	}
	if err != nil {
		return Live{}, err
	}
	defer s.close()
	return s.live(ctx, table)
}

func (s socket) live(ctx context.Context, table Table) (Live, error) {
	live, err := consistently(ctx, s, func() (Live, error) { return s.readTable(table) })
	if Unsupported(err) || errors.Is(err, unix.EINVAL) {
		return Live{}, nil
	}
	return live, err
}

func (s socket) readTable(table Table) (Live, error) {
	tables, err := s.dump(typeGetTable, table.Family, nil)
	if err != nil {
		return Live{}, err
	}
	i := slices.IndexFunc(tables, func(t []byte) bool { return text(t, unix.NFTA_TABLE_NAME) == table.Name })
	if i < 0 {
		return Live{}, nil
	}
	dormant := number(tables[i], unix.NFTA_TABLE_FLAGS)&unix.NFT_TABLE_F_DORMANT != 0
	sets, errSets := s.readSets(table)
	chains, errChains := s.readChains(table)
	return Live{Exists: true, Dormant: dormant, Sets: sets, Chains: chains}, errors.Join(errSets, errChains)
}

// readSets reads the named sets. It replaces Conn.GetSets of the library, which fails on a type that it does not know.
func (s socket) readSets(table Table) (sets []Set, err error) {
	all, err := s.dump(typeGetSet, table.Family, map[uint16]string{unix.NFTA_SET_TABLE: table.Name})
	if err != nil {
		return nil, err
	}
	for _, attributes := range all {
		partOfRule := number(attributes, unix.NFTA_SET_FLAGS)&unix.NFT_SET_ANONYMOUS != 0
		if partOfRule {
			continue
		}
		set := Set{Name: text(attributes, unix.NFTA_SET_NAME)}
		if want, _ := findSet(table.Sets, set.Name); len(want.Intervals) > 0 {
			set.Intervals, err = s.conn.GetSetElements(&nftables.Set{Table: table.id(), Name: set.Name})
			if err != nil {
				return nil, err
			}
			slices.SortFunc(set.Intervals, func(a, b nftables.SetElement) int { return bytes.Compare(a.Key, b.Key) })
		}
		sets = append(sets, set)
	}
	return sets, nil
}

// keys reads the keys in a set. It replaces Conn.GetSetElements of the library, whose error doesn't tell whether the
// set is missing.
func (s socket) keys(table Table, set string) (keys [][]byte, err error) {
	filter := map[uint16]string{unix.NFTA_SET_ELEM_LIST_TABLE: table.Name, unix.NFTA_SET_ELEM_LIST_SET: set}
	all, err := s.dump(typeGetElements, table.Family, filter)
	if errors.Is(err, unix.ENOENT) {
		return nil, nil
	}
	for _, attributes := range all {
		elements, err := netlink.NewAttributeDecoder(attribute(attributes, unix.NFTA_SET_ELEM_LIST_ELEMENTS))
		if err != nil {
			return nil, err
		}
		for elements.Next() {
			keys = append(keys, attribute(attribute(elements.Bytes(), unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE))
		}
	}
	return keys, err
}

func (s socket) readChains(table Table) (chains []Chain, err error) {
	all, err := s.conn.ListChainsOfTableFamily(table.Family)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.Table.Name != table.Name {
			continue
		}
		chain := Chain{Name: c.Name}
		accepts := c.Policy != nil && *c.Policy == nftables.ChainPolicyAccept
		if c.Hooknum != nil && accepts {
			chain.Type = c.Type
			chain.Hook = *c.Hooknum
			chain.Priority = *c.Priority
		}
		chain.Rules, _, err = s.rules(ChainID{Family: table.Family, Table: table.Name, Name: c.Name})
		if err != nil {
			return nil, err
		}
		chains = append(chains, chain)
	}
	return chains, nil
}

// text returns an attribute that is a string.
func text(attributes []byte, typ uint16) string {
	return unix.ByteSliceToString(attribute(attributes, typ))
}

// number returns an attribute of 32 bits, or zero if it is missing.
func number(attributes []byte, typ uint16) uint32 {
	if value := attribute(attributes, typ); len(value) == 4 {
		return binary.BigEndian.Uint32(value)
	}
	return 0
}

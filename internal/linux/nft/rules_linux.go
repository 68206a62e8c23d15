package nft

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Rules reads the expressions and the handle of each rule of a chain. A missing chain has no rules. An expression that
// cannot be decoded is nil. Rules replaces Conn.GetRules of the library, which fails on such an expression, and on each
// expression that has a direction, as in "ct original".
func Rules(chain ChainID) (rules []Rule, handles []uint64, err error) {
	s, err := dial()
	if err != nil {
		return nil, nil, err
	}
	defer s.close()
	return s.rules(chain)
}

func (s socket) rules(chain ChainID) (rules []Rule, handles []uint64, err error) {
	filter := map[uint16]string{unix.NFTA_RULE_TABLE: chain.Table, unix.NFTA_RULE_CHAIN: chain.Name}
	all, err := s.dump(typeGetRule, chain.Family, filter)
	if err != nil {
		return nil, nil, err
	}
	rules, handles = make([]Rule, len(all)), make([]uint64, len(all))
	for i, attributes := range all {
		_, _ = binary.Decode(attribute(attributes, unix.NFTA_RULE_HANDLE), binary.BigEndian, &handles[i]) // always there
		list := attribute(attributes, unix.NFTA_RULE_EXPRESSIONS)
		elements, err := netlink.NewAttributeDecoder(list)
		if err != nil {
			continue
		}
		for elements.Next() {
			rules[i] = append(rules[i], decode(chain.Family, elements.Bytes()))
		}
	}
	return rules, handles, nil
}

// attribute returns the value of the first netlink attribute of a type, or nil.
func attribute(attributes []byte, typ uint16) []byte {
	all, err := netlink.NewAttributeDecoder(attributes)
	if err != nil {
		return nil
	}
	for all.Next() {
		if all.Type() == typ {
			return all.Bytes()
		}
	}
	return nil
}

// decode returns an expression of a kind that haldir writes or examines, or nil.
func decode(family nftables.TableFamily, element []byte) expr.Any {
	data := attribute(element, unix.NFTA_EXPR_DATA)
	var e expr.Any
	switch text(element, unix.NFTA_EXPR_NAME) {
	case "ct":
		return decodeCt(data)
	case "notrack":
		return &expr.Notrack{}
	case "immediate":
		e = &expr.Immediate{}
		value := attribute(data, unix.NFTA_IMMEDIATE_DATA)
		if attribute(value, unix.NFTA_DATA_VERDICT) != nil {
			e = &expr.Verdict{}
		}
	case "bitwise":
		e = &expr.Bitwise{}
	case "cmp":
		e = &expr.Cmp{}
	case "counter":
		e = &expr.Counter{}
	case "dup":
		e = &expr.Dup{IsRegDevSet: attribute(data, unix.NFTA_DUP_SREG_DEV) != nil}
	case "dynset":
		e = &expr.Dynset{}
	case "exthdr":
		e = &expr.Exthdr{}
	case "fib":
		e = &expr.Fib{}
	case "log":
		e = &expr.Log{}
	case "lookup":
		e = &expr.Lookup{}
	case "match":
		e = &expr.Match{}
	case "meta":
		e = &expr.Meta{}
	case "nat":
		e = &expr.NAT{}
	case "payload":
		e = &expr.Payload{}
	case "range":
		e = &expr.Range{}
	case "redir":
		e = &expr.Redir{}
	case "reject":
		e = &expr.Reject{}
	case "target":
		e = &expr.Target{}
	default:
		return nil
	}
	if err := expr.Unmarshal(byte(family), data, e); err != nil {
		return nil
	}
	return e
}

// decodeCt decodes an expression that loads a value of connection tracking. It returns nil for one that stores a value.
func decodeCt(data []byte) expr.Any {
	key := attribute(data, unix.NFTA_CT_KEY)
	register := attribute(data, unix.NFTA_CT_DREG)
	if len(key) != 4 || len(register) != 4 {
		return nil
	}
	e := &expr.Ct{
		Key:      expr.CtKey(binary.BigEndian.Uint32(key)),
		Register: binary.BigEndian.Uint32(register),
	}
	if direction := attribute(data, unix.NFTA_CT_DIRECTION); len(direction) > 0 {
		e.Direction = uint32(direction[0])
	}
	return e
}

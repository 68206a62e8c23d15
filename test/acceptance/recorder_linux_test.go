package acceptance

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// recorder collects the record of a cell from the clients, the daemons and the operator.
type recorder struct {
	origin time.Time
	mu     sync.Mutex
	record judge.Record
}

func (r *recorder) now() judge.Moment           { return r.at(time.Now()) }
func (r *recorder) at(t time.Time) judge.Moment { return t.Sub(r.origin) }

// with gives a function sole access to the record.
func (r *recorder) with(use func(*judge.Record)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	use(&r.record)
}

func (r *recorder) addLine(host, text string) {
	if _, withoutTime, found := strings.Cut(text, " level="); found {
		text = "level=" + withoutTime
	}
	r.with(func(record *judge.Record) {
		record.Log = append(record.Log, judge.Line{At: r.now(), Host: host, Text: text})
	})
}

func (r *recorder) addAddressChange(node string, address netip.Addr, has bool) {
	r.with(func(record *judge.Record) {
		change := judge.AddressChange{At: r.now(), Node: node, Has: has, IPv6: address.Is6()}
		record.Addresses = append(record.Addresses, change)
	})
}

// lastAddressChange returns when a node last got or lost the address.
func (r *recorder) lastAddressChange() (at judge.Moment) {
	r.with(func(record *judge.Record) {
		if n := len(record.Addresses); n > 0 {
			at = record.Addresses[n-1].At
		}
	})
	return at
}

// lastVerdict returns the last line with a verdict that a host has logged.
func (r *recorder) lastVerdict(host string) (text string) {
	r.with(func(record *judge.Record) {
		for _, line := range slices.Backward(record.Log) {
			if line.Host == host && strings.Contains(line.Text, "msg=verdict") {
				text = line.Text
				return
			}
		}
	})
	return text
}

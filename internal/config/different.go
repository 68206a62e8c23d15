package config

import (
	"reflect"
	"slices"
	"weak"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// servicesID identifies a list of services, without keeping it in memory. Copies of a Config can have other services.
type servicesID struct {
	first weak.Pointer[Service]
	count int
}

func idOf(services []Service) servicesID {
	if len(services) == 0 {
		return servicesID{}
	}
	return servicesID{first: weak.Make(&services[0]), count: len(services)}
}

// difference is a result of Different.
type difference struct {
	old, next servicesID // the lists that were compared
	was, now  []Service  // what Different returned for them
}

// Different returns the services that differ between two configurations: first as they are in old, then as they are in
// next, each list in configuration order. Services are matched by name, so one that has changed is in both lists. The
// caller must not change the lists.
//
// Each step of a reload asks for the same difference, so a frozen configuration remembers it.
func Different(old, next *Config) (was, now []Service) {
	bothFrozen := next.compared != nil && old.compared != nil
	if !bothFrozen {
		return compareServices(old, next)
	}
	d := next.compared.Load()
	cached := d != nil && d.old == idOf(old.Services) && d.next == idOf(next.Services)
	if !cached {
		d = &difference{old: idOf(old.Services), next: idOf(next.Services)}
		d.was, d.now = compareServices(old, next)
		next.compared.Store(d)
	}
	return d.was, d.now
}

func compareServices(old, next *Config) (was, now []Service) {
	unmatched := make(map[string]*Service, len(old.Services))
	for i := range old.Services {
		unmatched[old.Services[i].Name] = &old.Services[i]
	}
	for i := range next.Services {
		s := &next.Services[i]
		if s.equal(unmatched[s.Name]) {
			delete(unmatched, s.Name)
		} else {
			now = append(now, *s)
		}
	}
	was = slicesx.Filter(old.Services, func(s Service) bool { return unmatched[s.Name] != nil })
	return was, now
}

// equal reports whether two services have the same values. The other one may be nil. With reflect.DeepEqual, the
// comparison would take a tenth of a reload.
func (s *Service) equal(o *Service) bool {
	return o != nil &&
		s.Name == o.Name &&
		s.VRRP == o.VRRP &&
		s.Single == o.Single &&
		s.Protocol == o.Protocol &&
		slices.Equal(s.Listen, o.Listen) &&
		s.FWMark == o.FWMark &&
		slices.Equal(s.Marked, o.Marked) &&
		s.Scheduler == o.Scheduler &&
		s.DerivedScheduler == o.DerivedScheduler &&
		s.Forward == o.Forward &&
		slices.Equal(s.Sources, o.Sources) &&
		s.Redirect == o.Redirect &&
		s.LoadAlways == o.LoadAlways &&
		s.Stateless == o.Stateless &&
		s.Persistence == o.Persistence &&
		s.Attributes.equal(o.Attributes) &&
		s.Pool.equal(o.Pool) &&
		slices.Equal(s.Checks, o.Checks) &&
		s.HealthyWhen == o.HealthyWhen &&
		slices.EqualFunc(s.Real, o.Real, Real.equal) &&
		(s.Notify == o.Notify || reflect.DeepEqual(s.Notify, o.Notify))
}

func (a Attributes) equal(o Attributes) bool {
	return slices.Equal(a.SchedulerFlags, o.SchedulerFlags) &&
		a.PersistencePrefix == o.PersistencePrefix &&
		a.PersistencePrefix6 == o.PersistencePrefix6 &&
		a.PersistenceEngine == o.PersistenceEngine &&
		a.OnePacket == o.OnePacket &&
		a.Tunnel == o.Tunnel
}

func (p Pool) equal(o Pool) bool {
	bothHaveSorry := p.Sorry != nil && o.Sorry != nil
	if bothHaveSorry && p.Sorry.equal(*o.Sorry) {
		o.Sorry = p.Sorry // == compares the pointers
	}
	return p == o
}

func (r Real) equal(o Real) bool {
	return r.Name == o.Name &&
		r.Address == o.Address &&
		r.Port == o.Port &&
		r.Redirects == o.Redirects &&
		r.Weight == o.Weight &&
		r.Upper == o.Upper &&
		r.Lower == o.Lower &&
		slices.Equal(r.Checks, o.Checks)
}

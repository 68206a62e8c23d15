package config

import (
	"reflect"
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
	return servicesID{weak.Make(&services[0]), len(services)}
}

// difference is a result of Different.
type difference struct {
	old, next servicesID
	was, now  []Service
}

// Different returns the services that differ between two configurations. The result was lists them as they are in old,
// and the result now lists them as they are in next, each in configuration order. Services are matched by name, so one
// that has changed is in both lists. The caller must not change them.
//
// Each step of a reload asks for the same difference, so a frozen configuration remembers it.
func Different(old, next *Config) (was, now []Service) {
	if next.compared == nil || old.compared == nil {
		return compareServices(old, next)
	}
	d := next.compared.Load()
	if d == nil || d.old != idOf(old.Services) || d.next != idOf(next.Services) {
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
		if s := &next.Services[i]; reflect.DeepEqual(unmatched[s.Name], s) {
			delete(unmatched, s.Name)
		} else {
			now = append(now, *s)
		}
	}
	return slicesx.Filter(old.Services, func(s Service) bool { return unmatched[s.Name] != nil }), now
}

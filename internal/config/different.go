package config

import (
	"reflect"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Different returns the services that differ between two configurations. The result was lists them as they are in old,
// and the result now lists them as they are in next, each in configuration order. Services are matched by name, so one
// that has changed is in both lists.
func Different(old, next *Config) (was, now []Service) {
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

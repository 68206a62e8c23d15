package ipvsctl

import "slices"

// Changed returns the sorted keys of the services that differ between two tables. Both must be
// canonical.
func Changed(a, b Table) []ServiceKey {
	var keys []ServiceKey
	for inA, inB := range tablePairs(a, b) {
		switch {
		case inA == nil:
			keys = append(keys, inB.Key)
		case inB == nil || !equalServices(inA, inB):
			keys = append(keys, inA.Key)
		}
	}
	return keys
}

// Of returns the services of t that have the given keys. Both t and keys must be sorted.
func (t Table) Of(keys []ServiceKey) Table {
	var out Table
	for _, key := range keys {
		for i := t.search(key); i < len(t) && t[i].Key == key; i++ {
			out = append(out, t[i])
		}
	}
	return out
}

// search returns the index of the first service with a key, or where to insert it.
func (t Table) search(key ServiceKey) int {
	i, _ := slices.BinarySearchFunc(t, key, func(s Service, key ServiceKey) int {
		return s.Key.Compare(key)
	})
	return i
}

// Replace overwrites each service in t with the given service that has the same key, and returns the services that have
// changed. It ignores given services that are not in t. Both tables must be canonical.
func (t Table) Replace(services Table) (changed Table) {
	for _, s := range services {
		i := t.search(s.Key)
		found := i < len(t) && t[i].Key == s.Key
		if found && !equalServices(&t[i], &s) {
			t[i] = s
			changed = append(changed, s)
		}
	}
	return changed
}

// equalServices reports whether two services are equal. It is fast if they share their destinations.
func equalServices(a, b *Service) bool {
	if !a.sameSettings(b) || len(a.Dests) != len(b.Dests) {
		return false
	}
	shared := len(a.Dests) > 0 && &a.Dests[0] == &b.Dests[0]
	return shared || slices.Equal(a.Dests, b.Dests)
}

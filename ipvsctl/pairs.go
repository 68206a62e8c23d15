package ipvsctl

import "iter"

// pairs iterates over two lists that are sorted by key. For each key it yields the first matching entry of each list,
// or nil for a list that lacks the key. Further entries with the same key are skipped, because the kernel might list an
// entry twice, and the duplicate must not look like an undesired entry.
func pairs[A, B, K any](a []A, b []B, keyOfA func(*A) K, keyOfB func(*B) K, compare func(K, K) int) iter.Seq2[*A, *B] {
	return func(yield func(*A, *B) bool) {
		for len(a) > 0 || len(b) > 0 {
			side := 0 // the list with the smaller key: negative for a, positive for b, 0 for both
			switch {
			case len(a) == 0:
				side = 1
			case len(b) == 0:
				side = -1
			default:
				side = compare(keyOfA(&a[0]), keyOfB(&b[0]))
			}
			var inA *A
			var inB *B
			if side <= 0 {
				inA, a = popFirst(a, keyOfA, compare)
			}
			if side >= 0 {
				inB, b = popFirst(b, keyOfB, compare)
			}
			if !yield(inA, inB) {
				return
			}
		}
	}
}

// servicePairs pairs the desired services with those of the kernel.
func servicePairs(desired Table, actual LiveTable) iter.Seq2[*Service, *LiveService] {
	return pairs(desired, actual, (*Service).key, (*LiveService).key, ServiceKey.Compare)
}

// destPairs pairs the desired destinations of a service with those of the kernel.
func destPairs(desired []Dest, actual []LiveDest) iter.Seq2[*Dest, *LiveDest] {
	return pairs(desired, actual, (*Dest).key, (*LiveDest).key, DestKey.Compare)
}

// tablePairs pairs the services of two desired tables.
func tablePairs(a, b Table) iter.Seq2[*Service, *Service] {
	return pairs(a, b, (*Service).key, (*Service).key, ServiceKey.Compare)
}

// popFirst returns the first entry, and the rest of the list without further entries of the same key.
func popFirst[T, K any](list []T, keyOf func(*T) K, compare func(K, K) int) (first *T, rest []T) {
	first, rest = &list[0], list[1:]
	isDuplicate := func(entry *T) bool { return compare(keyOf(first), keyOf(entry)) == 0 }
	for len(rest) > 0 && isDuplicate(&rest[0]) {
		rest = rest[1:]
	}
	return first, rest
}

func (s *Service) key() ServiceKey { return s.Key }
func (d *Dest) key() DestKey       { return d.Key }

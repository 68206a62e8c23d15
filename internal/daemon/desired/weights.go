package desired

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// shBuckets is the size of the table of the scheduler sh. The kernel fills it in rounds, in which each server gets
	// as many buckets as its weight, and at least one. The last round is incomplete, so the last servers lose
	// buckets.
	shBuckets = 256
	// shRounds is the number of rounds at which that loss is too small to move clients for it.
	shRounds = 8
)

// fitWeights replaces the weights of a service with the scheduler sh by weights that give each server its share of the
// table.
func fitWeights(s *ipvsctl.Service) {
	if s.Scheduler != "sh" || fits(s.Dests) {
		return
	}
	var divisor uint32
	for _, d := range s.Dests {
		divisor = gcd(divisor, d.Weight)
	}
	for i := range s.Dests {
		s.Dests[i].Weight /= divisor
	}
	if !fits(s.Dests) {
		apportion(s.Dests)
	}
}

// gcd returns the greatest common divisor.
func gcd(a, b uint32) uint32 {
	for b > 0 {
		a, b = b, a%b
	}
	return a
}

// fits reports whether the table of sh has enough rounds with these weights, or no weights would give it more.
func fits(dests []ipvsctl.Dest) bool {
	bucketsPerRound := 0
	for _, d := range dests {
		bucketsPerRound += max(1, int(d.Weight))
	}
	enoughRounds := bucketsPerRound*shRounds <= shBuckets
	oneBucketEach := bucketsPerRound == len(dests)
	return enoughRounds || oneBucketEach
}

// apportion replaces the weights by numbers of buckets that fill the table in one round. Each server starts with one
// bucket, and each further one goes to the server that is furthest below its share (the method of Sainte-Laguë). The
// order of the servers has no effect, so all directors get the same result.
func apportion(dests []ipvsctl.Dest) {
	type claim struct {
		dest   *ipvsctl.Dest
		weight uint64
	}
	var claims []claim
	for i := range dests {
		if d := &dests[i]; d.Weight > 0 {
			claims = append(claims, claim{dest: d, weight: uint64(d.Weight)})
			d.Weight = 1
		}
	}
	// The strength of a claim is weight/divisor. Multiplying crosswise avoids the fractions.
	divisor := func(c claim) uint64 { return uint64(2*c.dest.Weight + 1) }
	byStrength := func(a, b claim) int {
		if order := cmp.Compare(a.weight*divisor(b), b.weight*divisor(a)); order != 0 {
			return order
		}
		return b.dest.Key.Compare(a.dest.Key)
	}
	for range shBuckets - len(dests) {
		strongest := slices.MaxFunc(claims, byStrength)
		strongest.dest.Weight++
	}
}

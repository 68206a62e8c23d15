package desired

import (
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// shBuckets is the size of the table of the scheduler sh. The kernel fills it in rounds, in which each server gets
	// as many buckets as its weight, and at least one. The last round is incomplete, so the last servers lose
	// buckets.
	shBuckets = 256
	// shRounds is the number of rounds that makes this loss negligible. With at least so many rounds, the weights stay
	// as they are, because new weights would send some clients to different servers.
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

// bucketClaim is the claim of a server to the next free bucket. Its strength is its weight divided by its divisor.
type bucketClaim struct {
	dest    *ipvsctl.Dest
	buckets uint32 // how many buckets the server has so far
}

func (c *bucketClaim) divisor() uint64 { return 2*uint64(c.buckets) + 1 }

// strongerThan reports whether c gets the next bucket before the other claim does. On a tie, the lower key wins.
func (c *bucketClaim) strongerThan(other *bucketClaim) bool {
	// Each strength is multiplied by both divisors, which avoids fractions.
	strength := uint64(c.dest.Weight) * other.divisor()
	otherStrength := uint64(other.dest.Weight) * c.divisor()
	if strength == otherStrength {
		return c.dest.Key.Compare(other.dest.Key) < 0
	}
	return strength > otherStrength
}

// apportion replaces the weights by numbers of buckets that fill the table in one round. Each server starts with one
// bucket, and each further one goes to the server that is furthest below its share (the method of Sainte-Laguë). The
// order of the servers has no effect, so all directors get the same result.
func apportion(dests []ipvsctl.Dest) {
	var claims []bucketClaim
	for i := range dests {
		if dests[i].Weight > 0 {
			claims = append(claims, bucketClaim{dest: &dests[i], buckets: 1})
		}
	}

	freeBuckets := shBuckets - len(dests) // a server with weight 0 occupies a bucket too
	for range freeBuckets {
		strongest := &claims[0]
		for i := range claims {
			if claims[i].strongerThan(strongest) {
				strongest = &claims[i]
			}
		}
		strongest.buckets++
	}

	for _, c := range claims {
		c.dest.Weight = c.buckets
	}
}

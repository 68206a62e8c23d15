package desired

import (
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// shBuckets is the size of the sh scheduler's hash table. The kernel fills it in rounds, each of which gives every
	// server as many buckets as its weight, and at least one. The last round is cut short, so the last servers get less
	// than their share.
	shBuckets = 256
	// shRounds is how many rounds of filling sh's table make the incomplete last round negligible. Weights that allow
	// this many are left alone, because changing them would send some clients to different servers.
	shRounds = 8
)

// fitWeights rescales the weights of a service that uses the sh scheduler, so that each real server gets its fair share
// of the scheduler's hash table.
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

// fits reports whether the weights can stay as they are under the sh scheduler: either they fill its table in at least
// shRounds rounds, or they can't get any smaller.
func fits(dests []ipvsctl.Dest) bool {
	bucketsPerRound := 0
	for _, d := range dests {
		bucketsPerRound += max(1, int(d.Weight))
	}
	enoughRounds := bucketsPerRound*shRounds <= shBuckets
	oneBucketEach := bucketsPerRound == len(dests)
	return enoughRounds || oneBucketEach
}

// bucketClaim is a real server's claim to the next free bucket in sh's hash table. The claim's strength is the server's
// weight divided by the result of divisor.
type bucketClaim struct {
	dest    *ipvsctl.Dest
	buckets uint32 // how many buckets the server has so far
}

func (c *bucketClaim) divisor() uint64 { return 2*uint64(c.buckets) + 1 }

// strongerThan reports whether c's real server should get the next free bucket (a slot in the sh scheduler's hash
// table) ahead of other's. The server with the higher weight/(2*buckets+1) wins, where buckets is how many it has so
// far. On a tie, the server with the lower address wins, and then the one with the lower port.
func (c *bucketClaim) strongerThan(other *bucketClaim) bool {
	// Each strength is multiplied by both divisors, which avoids fractions.
	strength := uint64(c.dest.Weight) * other.divisor()
	otherStrength := uint64(other.dest.Weight) * c.divisor()
	if strength == otherStrength {
		return c.dest.Key.Compare(other.dest.Key) < 0
	}
	return strength > otherStrength
}

// apportion replaces the weights with bucket counts that fill sh's hash table in exactly one round. Each server starts
// with one bucket, and each further bucket goes to the server that's furthest below its share (the Sainte-Laguë
// method). The order of the servers doesn't matter, so all nodes get the same result.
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

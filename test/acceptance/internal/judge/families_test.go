package judge

import "testing"

func TestOneFamilyHidesNoGapOfTheOther(t *testing.T) {
	r := Record{Watched: Period{Until: 10 * s}, Machine: Machine{Margin: 2 * s}}
	for at := s; at < 10*s; at += s {
		r.Exchanges = append(r.Exchanges, Exchange{Client: Steady, Began: at, Ended: at})
	}
	expectNone(t, r.Breaches())
	r.Exchanges = append(r.Exchanges, Exchange{Client: Steady, IPv6: true, Began: s, Ended: s})
	expect(t, r.Breaches(), Harmless, "answered for 9s; the manual allows 0s (IPv6)")
}

func TestAFamilyWithoutClientsIsNotJudged(t *testing.T) {
	r := Record{Watched: Period{Until: 10 * s}, Machine: Machine{Margin: 2 * s}}
	for at := s; at < 10*s; at += s {
		r.Exchanges = append(r.Exchanges, Exchange{Client: Steady, IPv6: true, Began: at, Ended: at})
	}
	expectNone(t, r.Breaches())
	r.Exchanges = nil
	expect(t, r.Breaches(), Harmless, "answered for 10s")
}

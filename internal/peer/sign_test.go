package peer

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

var (
	pairKey  = []byte("the key of the pair")
	datagram = []byte(`{"v":1,"page":0,"pages":1,"node":"lvs2","run":"b"}`)
)

// The values of the result answer of Signer.Verify.
const (
	needsAnswer = true
	noAnswer    = false
)

func sign(s *Signer, now time.Time) []byte { return signWith(s, now, pairKey) }

func signWith(s *Signer, now time.Time, key []byte) []byte {
	signed := s.Sign(now, key, [][]byte{datagram})
	return signed[0]
}

func verify(t *testing.T, what string, s *Signer, now time.Time, signed []byte, want Proof, wantAnswer bool) {
	t.Helper()
	_, proof, answer := s.Verify(now, [][]byte{[]byte("another key"), pairKey}, signed)
	if proof != want || answer != wantAnswer {
		t.Errorf("%s: proof %d and answer %v, want %d and %v", what, proof, answer, want, wantAnswer)
	}
}

// meet makes two directors hear each other.
func meet(t *testing.T, a, b *Signer, now time.Time) {
	t.Helper()
	verify(t, "the first datagram", b, now, sign(a, now), Unproven, needsAnswer)
	verify(t, "the answer", a, now, sign(b, now), Live, needsAnswer)
	verify(t, "the answer to that", b, now, sign(a, now), Live, noAnswer)
}

func TestRecordedDatagramsProveNothing(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	b := NewSigner("b")
	meet(t, a, b, now)
	first := sign(b, now)
	second := sign(b, now)
	verify(t, "a new datagram", a, now, second, Live, noAnswer)
	verify(t, "its copy on another link", a, now, second, Live, noAnswer)
	verify(t, "an older one", a, now, first, Replayed, noAnswer)
	verify(t, "the director's own", a, now, sign(a, now), Replayed, noAnswer)
	now = now.Add(Every)
	verify(t, "a late copy", a, now, second, Replayed, noAnswer)

	restarted := NewSigner("a again")
	verify(t, "a recording from before the start", restarted, now, second, Unproven, needsAnswer)
	verify(t, "the answer to it", b, now, sign(restarted, now), Live, needsAnswer)
	verify(t, "a live datagram after the start", restarted, now, sign(b, now), Live, noAnswer)
}

func TestDirectorsMeetAgainAfterAPartition(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	b := NewSigner("b")
	meet(t, a, b, now)
	meet(t, a, b, now.Add(time.Minute))
}

// Recordings of many earlier runs neither displace a live director nor count after they were forgotten.
func TestRecordedRunsDoNotDisplaceALiveOne(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	var recorded [][]byte
	var b *Signer
	for i := range 2 * maxSigners {
		b = NewSigner(fmt.Sprint("b", i))
		meet(t, a, b, now)
		recorded = append(recorded, sign(b, now))
		verify(t, "a live run", a, now, recorded[i], Live, noAnswer)
	}
	if n := len(sign(a, now)) - len(datagram); n > maxSignature {
		t.Errorf("a signature adds %d bytes, want %d at most", n, maxSignature)
	}
	now = now.Add(Every)
	for _, d := range recorded {
		verify(t, "a recording", a, now, d, Replayed, noAnswer)
	}
	verify(t, "the live run", a, now, sign(b, now), Live, noAnswer)
}

func TestChangedDatagramsProveNothing(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	b := NewSigner("b")
	meet(t, a, b, now)
	verify(t, "no signature", a, now, datagram, Unproven, noAnswer)
	forged := signWith(b, now, []byte("guessed"))
	verify(t, "a different key", a, now, forged, Unproven, noAnswer)
	signed := sign(b, now)
	padding := bytes.IndexByte(signed, '=') - 1 // the last digit before it has unused bits
	for i := range signed {
		verify(t, fmt.Sprint("cut at ", i), a, now, signed[:i], Unproven, noAnswer)
		if i != padding {
			changed := bytes.Clone(signed)
			changed[i] ^= 2
			verify(t, fmt.Sprint("changed at ", i), a, now, changed, Unproven, noAnswer)
		}
	}
	unsigned, proof, _ := a.Verify(now, [][]byte{pairKey}, signed)
	if proof != Live || !bytes.Equal(unsigned, datagram) {
		t.Errorf("the whole datagram: %s with proof %d", unsigned, proof)
	}
	if p, err := decode(signed); err != nil || p.Node != "lvs2" {
		t.Errorf("a version without signatures reads %+v, %v", p, err)
	}
}

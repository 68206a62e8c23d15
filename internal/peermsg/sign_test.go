package peermsg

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

// verification is what Signer.Verify has found.
type verification struct {
	proof  Proof
	answer bool
}

func verify(receiver *Signer, now time.Time, signed []byte) verification {
	keys := [][]byte{[]byte("another key"), pairKey}
	_, proof, answer := receiver.Verify(now, keys, signed)
	return verification{proof: proof, answer: answer}
}

func (v verification) expect(t *testing.T, what string, want Proof, wantAnswer bool) {
	t.Helper()
	if v.proof != want || v.answer != wantAnswer {
		t.Errorf("%s: proof %d and answer %v, want %d and %v", what, v.proof, v.answer, want, wantAnswer)
	}
}

// meet makes two directors hear each other.
func meet(t *testing.T, a, b *Signer, now time.Time) {
	t.Helper()
	verify(b, now, sign(a, now)).expect(t, "the first datagram", Unproven, needsAnswer)
	verify(a, now, sign(b, now)).expect(t, "the answer", Live, needsAnswer)
	verify(b, now, sign(a, now)).expect(t, "the answer to that", Live, noAnswer)
}

func TestRecordedDatagramsProveNothing(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	b := NewSigner("b")
	meet(t, a, b, now)
	first := sign(b, now)
	second := sign(b, now)
	verify(a, now, second).expect(t, "a new datagram", Live, noAnswer)
	verify(a, now, second).expect(t, "its copy on another link", Live, noAnswer)
	verify(a, now, first).expect(t, "an older one", Replayed, noAnswer)
	verify(a, now, sign(a, now)).expect(t, "the director's own", Replayed, noAnswer)
	now = now.Add(Every)
	verify(a, now, second).expect(t, "a late copy", Replayed, noAnswer)

	restarted := NewSigner("a again")
	verify(restarted, now, second).expect(t, "a recording from before the start", Unproven, needsAnswer)
	verify(b, now, sign(restarted, now)).expect(t, "the answer to it", Live, needsAnswer)
	verify(restarted, now, sign(b, now)).expect(t, "a live datagram after the start", Live, noAnswer)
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
		verify(a, now, recorded[i]).expect(t, "a live run", Live, noAnswer)
	}
	signed := sign(a, now)
	added := len(signed) - len(datagram)
	if added > maxSignature {
		t.Errorf("a signature adds %d bytes, want %d at most", added, maxSignature)
	}
	now = now.Add(Every)
	for _, d := range recorded {
		verify(a, now, d).expect(t, "a recording", Replayed, noAnswer)
	}
	verify(a, now, sign(b, now)).expect(t, "the live run", Live, noAnswer)
}

func TestChangedDatagramsProveNothing(t *testing.T) {
	now := time.Now()
	a := NewSigner("a")
	b := NewSigner("b")
	meet(t, a, b, now)
	verify(a, now, datagram).expect(t, "no signature", Unsigned, noAnswer)
	forged := signWith(b, now, []byte("guessed"))
	verify(a, now, forged).expect(t, "a different key", OtherKey, noAnswer)
	signed := sign(b, now)
	padding := bytes.IndexByte(signed, '=')
	lastDigit := padding - 1 // it has unused bits, so a change may have no effect
	wantInvalid := func(what string, damaged []byte) {
		if _, proof, answer := a.Verify(now, [][]byte{pairKey}, damaged); proof.Signed() || answer {
			t.Errorf("%s: the proof is %d, and it needs an answer: %v", what, proof, answer)
		}
	}
	for i := range signed {
		wantInvalid(fmt.Sprint("cut at ", i), signed[:i])
		if i != lastDigit {
			changed := bytes.Clone(signed)
			changed[i] ^= 2
			wantInvalid(fmt.Sprint("changed at ", i), changed)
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

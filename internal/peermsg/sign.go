package peermsg

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// A signed datagram has a signature as its first JSON field. In base64, that is
//
//	16 octets   HMAC-SHA256 of the rest of the signature and of the datagram without this field
//	 8 octets   a number that grows with each sending
//	 4 octets   the tag of the sender's run
//	 4 octets   for each run that the sender has heard lately, its tag
//
// A datagram proves that its sender is alive if it contains the receiver's tag and a new number. A replayed datagram
// lacks the tag if it was recorded before the receiver started, and has an old number if it was recorded later. So the
// scheme needs no clock and no file.
const (
	signatureStart = `{"signature":"`
	signatureEnd   = `",`
	macSize        = 16
	numberSize     = 8
	tagSize        = 4
	// minSignatureSize is the size of a signature without the tags of other runs, before base64.
	minSignatureSize = macSize + numberSize + tagSize
	// maxSigners is how many runs are remembered. The runs with the highest numbers stay. They are the live runs,
	// because each node continues from the highest number that it has heard.
	maxSigners       = 32
	maxSignatureSize = minSignatureSize + tagSize*maxSigners
	maxBase64Size    = (maxSignatureSize + 2) / 3 * 4 // four letters for three octets, rounded up
	// maxSignature is how many bytes a signature adds to a datagram.
	maxSignature = len(signatureStart+signatureEnd) + maxBase64Size
)

// tag identifies one run of a node's director process.
type tag [tagSize]byte

// Proof is the result of verifying the signature of a datagram.
type Proof uint8

// The proofs.
const (
	Unsigned Proof = iota // the datagram has no signature, or this node has no key to verify it with
	OtherKey              // the signature doesn't match any of this node's keys
	Unproven              // the signature is valid, but the sender has not heard this run, so it may be a recording
	Replayed              // the datagram was received before, or is this run's own
	Live                  // a node with the key has just sent the datagram
)

// Signed reports whether the datagram was signed with one of this node's keys, however long ago.
func (p Proof) Signed() bool { return p != Unsigned && p != OtherKey }

// Signer signs this node's datagrams and verifies those of the other nodes. It is pure, and not safe for concurrent
// use.
type Signer struct {
	self   tag           // of this director process's run
	number uint64        // the highest sequence number sent or heard
	heard  map[tag]batch // the latest batch of each other run
}

// batch describes the latest batch of datagrams from another run.
type batch struct {
	number uint64
	at     time.Time // when its first datagram arrived
}

// NewSigner returns a signer for one run of the director process (see Message.RunID).
func NewSigner(run string) *Signer {
	sum := sha256.Sum256([]byte(run))
	return &Signer{self: tag(sum[:tagSize]), heard: make(map[tag]batch)}
}

// Sign returns signed copies of datagrams that are sent together.
func (s *Signer) Sign(now time.Time, key []byte, datagrams [][]byte) (signed [][]byte) {
	s.number++
	head := binary.BigEndian.AppendUint64(nil, s.number)
	head = append(head, s.self[:]...)
	for run, last := range s.heard {
		if now.Sub(last.at) <= Silence {
			head = append(head, run[:]...)
		}
	}
	for _, d := range datagrams {
		signature := append(mac(key, head, d), head...)
		opening := base64.StdEncoding.AppendEncode([]byte(signatureStart), signature)
		fields := d[1:] // without the opening brace
		signed = append(signed, slices.Concat(opening, []byte(signatureEnd), fields))
	}
	return signed
}

// Verify returns a datagram without its signature, and what the signature proves. The result answer is true if the
// sender and this node must hear each other again before their datagrams count as Live in both directions.
func (s *Signer) Verify(now time.Time, keys [][]byte, datagram []byte) (unsigned []byte, proof Proof, answer bool) {
	signature, unsigned := cutSignature(datagram)
	if len(signature) < minSignatureSize || len(keys) == 0 {
		return unsigned, Unsigned, false
	}
	sum := signature[:macSize]
	head := signature[macSize:]
	signedWith := func(key []byte) bool {
		want := mac(key, head, unsigned)
		return hmac.Equal(sum, want)
	}
	if !slices.ContainsFunc(keys, signedWith) {
		return unsigned, OtherKey, false
	}

	number := binary.BigEndian.Uint64(head)
	tagOctets := head[numberSize:]
	tags := slices.Collect(slices.Chunk(tagOctets, tagSize))
	run := tag(tags[0])
	heardBySender := tags[1:]
	last := s.heard[run]
	if run == s.self {
		return unsigned, Replayed, false
	}
	current := s.record(now, run, number)
	if !current {
		return unsigned, Replayed, false
	}

	heardUs := slices.ContainsFunc(heardBySender, func(t []byte) bool {
		return bytes.Equal(t, s.self[:])
	})
	if !heardUs {
		newBatch := number > last.number
		return unsigned, Unproven, newBatch
	}
	wasSilent := now.Sub(last.at) > Silence
	return unsigned, Live, wasSilent
}

// record stores the latest number of a run, and reports whether the given number is current. Datagrams that are sent
// together share one number, even across links, so a number stays valid for a moment.
func (s *Signer) record(now time.Time, run tag, number uint64) bool {
	if last := s.heard[run]; number <= last.number {
		sameBatch := number == last.number
		recent := now.Sub(last.at) < Every
		return sameBatch && recent
	}
	s.heard[run] = batch{number: number, at: now}
	s.number = max(s.number, number)
	if len(s.heard) > maxSigners {
		byNumber := func(a, b tag) int { return cmp.Compare(s.heard[a].number, s.heard[b].number) }
		runs := slices.Collect(maps.Keys(s.heard))
		lowest := slices.MinFunc(runs, byNumber)
		delete(s.heard, lowest)
		remembered := lowest != run
		return remembered
	}
	return true
}

// cutSignature separates a datagram from its signature, which is nil if there is none.
func cutSignature(datagram []byte) (signature, unsigned []byte) {
	rest, signed := bytes.CutPrefix(datagram, []byte(signatureStart))
	if !signed {
		return nil, datagram
	}
	text, rest, _ := bytes.Cut(rest, []byte(signatureEnd))
	signature, _ = base64.StdEncoding.AppendDecode(nil, text) // a damaged signature is not valid
	return signature, append([]byte("{"), rest...)
}

// mac returns the truncated HMAC of a datagram. The parameter head is the rest of the signature.
func mac(key, head, datagram []byte) []byte {
	h := hmac.New(sha256.New, key)
	length := binary.BigEndian.AppendUint16(nil, uint16(len(head)))
	h.Write(length)
	h.Write(head)
	h.Write(datagram)
	return h.Sum(nil)[:macSize]
}

package supervisor

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
)

func records(t testing.TB, number uint32, data []byte) [][]byte {
	t.Helper()
	var all [][]byte
	err := fragments(number, data, func(r []byte) error {
		all = append(all, bytes.Clone(r))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// assemble returns the messages that consist of these records.
func assemble(all ...[]byte) []string {
	var a assembler
	var got []string
	for _, r := range all {
		if data, ok := a.add(r); ok {
			got = append(got, string(data))
		}
	}
	return got
}

func TestFragmentsRoundTrip(t *testing.T) {
	const room = recordSize - headerSize
	tests := []struct{ size, records int }{
		{0, 1}, {1, 1}, {room, 1}, {room + 1, 2}, {3 * room, 3}, {5 << 20, 161},
	}
	for _, test := range tests {
		pattern := []byte("haldir!")
		repeats := test.size/len(pattern) + 1
		data := bytes.Repeat(pattern, repeats)
		data = data[:test.size]
		all := records(t, 7, data)
		if len(all) != test.records {
			t.Errorf("%d bytes travel in %d records, want %d", test.size, len(all), test.records)
		}
		for _, r := range all {
			if len(r) > recordSize {
				t.Errorf("a record has %d bytes, more than %d", len(r), recordSize)
			}
		}
		got := assemble(all...)
		if len(got) != 1 || got[0] != string(data) {
			t.Errorf("%d bytes do not come out as they went in", test.size)
		}
	}
}

func TestFragmentsStopAtAnError(t *testing.T) {
	refused := errors.New("refused")
	writes := 0
	err := fragments(1, make([]byte, 3*recordSize), func([]byte) error {
		writes++
		if writes == 2 {
			return refused
		}
		return nil
	})
	if !errors.Is(err, refused) || writes != 2 {
		t.Errorf("fragments = %v after %d writes, want %v after 2", err, writes, refused)
	}
}

func TestAssemblerSkipsTornMessages(t *testing.T) {
	const room = recordSize - headerSize
	const threeRecords = 2*room + 5
	const twoRecords = room + 1
	textA := strings.Repeat("a", threeRecords)
	textB := strings.Repeat("b", threeRecords)
	textC := strings.Repeat("c", threeRecords)
	textD := strings.Repeat("d", twoRecords)
	a := records(t, 1, []byte(textA))
	b := records(t, 2, []byte(textB))
	// A restarted writer numbers its messages from 1 again.
	again := records(t, 1, []byte(textC))
	shorter := records(t, 1, []byte(textD))
	short := records(t, 3, []byte("short"))[0]
	tests := []struct {
		name string
		in   [][]byte
		want []string
	}{
		{"whole", slices.Concat(a, b), []string{textA, textB}},
		{"the reader starts in the middle", slices.Concat(a[1:], b), []string{textB}},
		{"the reader starts at the last record", slices.Concat(a[2:], b), []string{textB}},
		{"the writer died in the middle", slices.Concat(a[:2], again), []string{textC}},
		{"the writer died, the next message has other records", slices.Concat(a[:1], shorter), []string{textD}},
		{"a record is missing", slices.Concat(a[:1], a[2:], [][]byte{short}), []string{"short"}},
		{"a record twice", [][]byte{a[0], a[1], a[1], a[2], short}, []string{"short"}},
		{"two messages interleaved", [][]byte{a[0], b[0], a[1], b[1], a[2], b[2], short}, []string{"short"}},
		{"the end of another message", [][]byte{a[0], b[1], b[2], short}, []string{"short"}},
		{"the end of a longer message of the same number", [][]byte{shorter[0], again[1], short}, []string{"short"}},
		{"the count changes", [][]byte{a[0], shorter[1], short}, []string{"short"}},
		{"a record without a header", [][]byte{a[0], a[1], {1, 2, 3}, a[2]}, []string{textA}},
		{"an empty record", [][]byte{a[0], a[1], {}, a[2]}, []string{textA}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := assemble(test.in...); !slices.Equal(got, test.want) {
				t.Errorf("%d messages come out, want %d and no other", len(got), len(test.want))
			}
		})
	}
}

func TestAssemblerRefusesCountsOutOfRange(t *testing.T) {
	for _, count := range []uint32{0, maxRecords + 1, 1<<32 - 1} {
		const number, index = 1, 0
		r := binary.BigEndian.AppendUint32(nil, number)
		r = binary.BigEndian.AppendUint32(r, index)
		r = binary.BigEndian.AppendUint32(r, count)
		r = append(r, "data"...)
		var a assembler
		data, ok := a.add(r)
		if ok || a.data != nil {
			t.Errorf("a message of %d records: %q is kept", count, data)
		}
	}
}

// FuzzAssembler splits its input into records.
func FuzzAssembler(f *testing.F) {
	const (
		firstOfTwo  = "\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02ab"
		secondOfTwo = "\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00\x02cd"
	)
	f.Add([]byte(firstOfTwo+secondOfTwo), uint16(len(firstOfTwo)))
	f.Add([]byte("\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\xff\xff"), uint16(12))
	f.Add(bytes.Repeat([]byte{0}, 100), uint16(13))
	f.Fuzz(func(t *testing.T, in []byte, size uint16) {
		var a assembler
		fed := 0
		partSize := max(1, int(size))
		for part := range slices.Chunk(in, partSize) {
			fed += len(part)
			data, ok := a.add(part)
			if !ok && data != nil {
				t.Fatal("data of a message that is not whole")
			}
			assembled := len(data) + len(a.data)
			if assembled > fed {
				t.Fatalf("%d bytes were fed, %d are held or came out", fed, assembled)
			}
			if a.next > a.count || a.count > maxRecords {
				t.Fatalf("at record %d of %d", a.next, a.count)
			}
		}
		// After any records, a complete message must still arrive.
		var got []string
		for _, r := range records(t, 9, in) {
			if data, ok := a.add(r); ok {
				got = append(got, string(data))
			}
		}
		if len(got) != 1 || got[0] != string(in) {
			t.Fatalf("a whole message after rubbish comes out as %d messages", len(got))
		}
	})
}

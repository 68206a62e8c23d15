package supervisor

import "encoding/binary"

// A message is sent as one or more records of at most recordSize bytes. A record has a header with
// the number of the message, the index of the record and the count of records, and then the data.
// A process that starts to read in the middle of a message, or whose peer died in the middle of
// one, skips to the next message.
const (
	headerSize = 12
	recordSize = 32 << 10
	// maxMessageSize limits the memory that one message can take.
	maxMessageSize = 64 << 20
	maxRecords     = maxMessageSize / recordSize
)

// fragments splits a message into records, and calls write for each of them.
func fragments(number uint32, data []byte, write func([]byte) error) error {
	const room = recordSize - headerSize
	count := (len(data) + room - 1) / room // rounded up
	count = max(count, 1)                  // an empty message needs a record too
	longestRecord := headerSize + min(len(data), room)
	buf := make([]byte, 0, longestRecord)
	for i := range count {
		start := i * room
		end := min(start+room, len(data))
		buf = binary.BigEndian.AppendUint32(buf[:0], number)
		buf = binary.BigEndian.AppendUint32(buf, uint32(i))
		buf = binary.BigEndian.AppendUint32(buf, uint32(count))
		buf = append(buf, data[start:end]...)
		if err := write(buf); err != nil {
			return err
		}
	}
	return nil
}

// assembler joins records into messages. It discards an incomplete message when a record does not
// continue it.
type assembler struct {
	number uint32 // the number of the incomplete message
	next   uint32 // the index of the record that must come next
	count  uint32 // the number of records in the message; zero if no message is incomplete
	data   []byte // the data of its records so far
}

// add adds a record and returns the message that it completes, if it does.
func (a *assembler) add(record []byte) ([]byte, bool) {
	if len(record) < headerSize {
		return nil, false
	}
	number := binary.BigEndian.Uint32(record)
	index := binary.BigEndian.Uint32(record[4:])
	count := binary.BigEndian.Uint32(record[8:])
	if index == 0 {
		*a = assembler{number: number, count: count}
	}
	validCount := count > 0 && count <= maxRecords
	sameMessage := number == a.number && count == a.count
	if !validCount || !sameMessage || index != a.next {
		*a = assembler{}
		return nil, false
	}
	a.data = append(a.data, record[headerSize:]...)
	a.next = index + 1
	if a.next < a.count {
		return nil, false
	}
	data := a.data
	*a = assembler{}
	return data, true
}

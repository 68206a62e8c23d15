package safetext

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Decode converts the text of a file as editors save it. It removes a byte-order mark, and decodes UTF-16 if the mark
// indicates that. If the lines end only in carriage returns, it replaces these with newlines.
func Decode(text string) string {
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(text, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"):
		order = binary.BigEndian
	}
	isUTF16 := order != nil && len(text)%2 == 0
	if isUTF16 {
		units := make([]uint16, len(text)/2)
		for i := range units {
			pair := text[2*i : 2*i+2]
			units[i] = order.Uint16([]byte(pair))
		}
		text = string(utf16.Decode(units))
	}
	text = strings.TrimPrefix(text, "\ufeff")
	if strings.Contains(text, "\r") && !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	return text
}

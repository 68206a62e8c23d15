package guest

import (
	"bytes"
	"encoding/binary"
)

// A signed module consists of the module itself, the signature, signatureInfoLen bytes of information
// about the signature, and signatureMark. The last four bytes of the information are the length of the
// signature.
const (
	signatureMark    = "~Module signature appended~\n"
	signatureInfoLen = 12
)

// withoutSignature returns the module itself.
func withoutSignature(module []byte) []byte {
	body, signed := bytes.CutSuffix(module, []byte(signatureMark))
	if !signed || len(body) < signatureInfoLen {
		return module
	}
	lengthField := body[len(body)-4:]
	signatureLen := binary.BigEndian.Uint32(lengthField)
	moduleLen := len(body) - signatureInfoLen - int(signatureLen)
	if moduleLen < 0 {
		return module
	}
	return module[:moduleLen]
}

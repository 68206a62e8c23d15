package probe

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/base32"
	"errors"
	"strings"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Key is the shared secret of a drill and its probe. Both derive the same key pair from it for their TLS
// certificates, so each end can verify the other.
type Key string

// keyLength is the length of a key without its hyphens: 80 bits.
const keyLength = 16

// NewKey returns a random key such as "k3v7-x2aa-m5qe-7tbn".
func NewKey() Key {
	bare := rand.Text()[:keyLength]
	return keyOf(bare)
}

// keyOf formats the letters and digits of a key.
func keyOf(bare string) Key {
	groups := []string{bare[:4], bare[4:8], bare[8:12], bare[12:]}
	hyphenated := strings.Join(groups, "-")
	return Key(strings.ToLower(hyphenated))
}

// ParseKey parses a key that was typed or copied. Case and hyphens do not matter.
func ParseKey(text string) (Key, error) {
	bare := strings.ReplaceAll(strings.TrimSpace(text), "-", "")
	bare = strings.ToUpper(bare)
	_, err := base32.StdEncoding.DecodeString(bare)
	if err != nil || len(bare) != keyLength {
		return "", errors.New("invalid key: expected the one that haldir drill shows, " +
			"16 letters and digits such as k3v7-x2aa-m5qe-7tbn")
	}
	return keyOf(bare), nil
}

// tls returns the TLS configuration of both ends.
func (k Key) tls() (*tls.Config, error) {
	return secret.TLS("drill", secret.Key{Secret: secret.Text(k)})
}

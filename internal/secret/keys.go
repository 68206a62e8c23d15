package secret

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Key is one of the keys that two nodes share. Anyone who has the key can control both nodes.
type Key struct {
	ID     uint8 // never 0
	Secret Text  // 32 to 64 octets
	// Advert marks a key that only signs VRRP adverts. It is used directly, without Derive.
	Advert bool
}

// PairKey is the name of the file with the keys, and of the systemd credential that replaces the file.
const PairKey = "pair.key"

// The length of a key in octets. HMAC-SHA256 hashes longer ones first.
const (
	minKey = 32
	maxKey = 64
)

// Derive returns the 32 octets of a key for one purpose.
func (k Key) Derive(purpose string) []byte {
	key, err := hkdf.Key(sha256.New, []byte(k.Secret), nil, "haldir "+purpose, sha256.Size)
	if err != nil {
		panic("deriving a key: " + err.Error()) // HKDF refuses only much longer keys
	}
	return key
}

// NewKey generates a key and returns it as a line for the key file.
func NewKey() string {
	random := make([]byte, minKey+1) // the key, and one octet for its ID
	_, _ = rand.Read(random)         // never fails
	key := random[:minKey]
	id := 1 + int(random[minKey])%255 // from 1 to 255
	return fmt.Sprintf("%d %x\n", id, key)
}

// ReadKeys returns the keys for connections between the nodes, without those for adverts. It returns none if there
// is no file. The first key is used for sending. All keys are accepted from a peer, so that a key can be replaced.
func ReadKeys(dir string) ([]Key, error) {
	keys, err := readKeys(dir)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(keys, func(k Key) bool { return k.Advert }), nil
}

// ReadAdvertKeys returns the keys that sign VRRP adverts. If the file contains no such keys, they are derived from its
// other keys.
func ReadAdvertKeys(dir string) ([]Key, error) {
	keys, err := readKeys(dir)
	if err != nil {
		return nil, err
	}
	hasAdvertKeys := slices.ContainsFunc(keys, func(k Key) bool { return k.Advert })
	if hasAdvertKeys {
		return slices.DeleteFunc(keys, func(k Key) bool { return !k.Advert }), nil
	}
	for i, k := range keys {
		keys[i] = Key{ID: k.ID, Secret: Text(k.Derive("vrrp hmac")), Advert: true}
	}
	return keys, nil
}

// KeyIsCredential reports whether systemd passes the keys to this process.
func KeyIsCredential() bool {
	dir := os.Getenv(credentialsVariable)
	if dir == "" {
		return false
	}
	_, err := os.Stat(filepath.Join(dir, PairKey))
	return err == nil
}

// readKeys reads the keys from systemd's credential, or else from the file in dir.
func readKeys(dir string) ([]Key, error) {
	_, keys, err := readKeyFile(dir)
	return keys, err
}

// ReadKeyFile returns the text that ReadKeys and ReadAdvertKeys read, for a new node. It fails if there is none.
func ReadKeyFile(dir string) (Text, error) {
	text, keys, err := readKeyFile(dir)
	if err == nil && len(keys) == 0 {
		err = fmt.Errorf("reading %s: %w", filepath.Join(dir, PairKey), fs.ErrNotExist)
	}
	return text, err
}

func readKeyFile(dir string) (Text, []Key, error) {
	for _, folder := range []string{os.Getenv(credentialsVariable), dir} {
		if folder == "" {
			continue
		}
		path := filepath.Join(folder, PairKey)
		text, err := ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", nil, err
		}
		keys, err := parseKeys(safetext.Newlines(string(text)))
		if err != nil {
			return "", nil, fmt.Errorf("%s: %w%s", path, err, phrase.Remedy("copy the file from the other node"))
		}
		return text, keys, nil
	}
	return "", nil, nil
}

// parseKeys reads one key from each line: its ID and its octets in hexadecimal. The line begins with "vrrp" if the key
// is only for adverts. Comment lines are skipped.
func parseKeys(text string) (keys []Key, err error) {
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		advert := fields[0] == "vrrp"
		if advert {
			fields = fields[1:]
		}
		const badLine = "line %d is not a number from 1 to 255 and a key"
		if len(fields) != 2 {
			return nil, fmt.Errorf(badLine, i+1)
		}
		id, err := strconv.ParseUint(fields[0], 10, 8)
		if err != nil || id == 0 {
			return nil, fmt.Errorf(badLine, i+1)
		}
		key, err := hex.DecodeString(fields[1])
		if err != nil || len(key) < minKey || len(key) > maxKey {
			return nil, fmt.Errorf("line %d: the key is not %d to %d octets in hexadecimal", i+1, minKey, maxKey)
		}
		sameNumber := func(k Key) bool { return k.ID == uint8(id) && k.Advert == advert }
		if slices.ContainsFunc(keys, sameNumber) {
			return nil, fmt.Errorf("line %d: another key has the number %d", i+1, id)
		}
		keys = append(keys, Key{ID: uint8(id), Secret: Text(key), Advert: advert})
	}
	if len(keys) == 0 {
		return nil, errors.New("the file has no key")
	}
	return keys, nil
}

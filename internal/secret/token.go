package secret

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
)

// Token is the secret with which a machine joins a pair. It stands in for the pair key on a single kind of connection.
type Token struct{ key Key }

const (
	// tokenLength makes 119 random bits and one for the role. Anyone who sees a handshake can try guesses offline.
	tokenLength   = 24
	tokenGroup    = 4
	tokenAlphabet = "abcdefghijklmnopqrstuvwxyz234567" // that of rand.Text, in lowercase
)

// NewToken generates a token for real servers, or else for nodes.
func NewToken(forRealServers bool) Token {
	for {
		t := Token{Key{Secret: Text(strings.ToLower(rand.Text()[:tokenLength]))}}
		if t.ForRealServers() == forRealServers {
			return t
		}
	}
}

// ForRealServers returns the role, which is the top bit of the first letter. It's part of the token because real servers
// share one, so any of them could answer in the node's place.
func (t Token) ForRealServers() bool {
	return strings.IndexByte(tokenAlphabet, t.key.Secret[0]) < len(tokenAlphabet)/2
}

// ParseToken reads what Reveal returns.
func ParseToken(text string) (Token, error) {
	letters := strings.ToLower(strings.ReplaceAll(strings.TrimSpace(text), "-", ""))
	if len(letters) != tokenLength || strings.Trim(letters, tokenAlphabet) != "" {
		return Token{}, errors.New("that isn't a token, which has six groups of four letters or digits: copy it again")
	}
	return Token{Key{Secret: Text(letters)}}, nil
}

// Reveal returns the token for the operator to paste.
func (t Token) Reveal() string {
	var groups []string
	for group := range slices.Chunk([]byte(t.key.Secret), tokenGroup) {
		groups = append(groups, string(group))
	}
	return strings.Join(groups, "-")
}

// String returns the mask.
func (Token) String() string { return Mask }

// ID identifies the token without revealing it. It's a valid TLS server name.
func (t Token) ID() string { return hex.EncodeToString(t.key.Derive("token id")[:8]) + ".token" }

// TLS returns the configuration for both sides of a connection on which each proves that it has the token. The client
// sends the ID as the server name, so that the server knows which token to prove.
func (t Token) TLS() (*tls.Config, error) {
	config, err := TLS("joining", t.key)
	if err != nil {
		return nil, err
	}
	config.ServerName = t.ID()
	return config, nil
}

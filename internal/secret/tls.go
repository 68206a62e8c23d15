package secret

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// ErrOtherKey is the reason to refuse the other side of a connection.
var ErrOtherKey = errors.New("it has a different pair key" + phrase.Remedy("copy pair.key from one node to the other"))

// TLS returns the configuration for both sides of a connection for one purpose. A key pair is derived from each key,
// and each side proves that it holds one of these pairs. This node uses the first key. Names and dates in the
// certificates are ignored.
func TLS(purpose string, keys ...Key) (*tls.Config, error) {
	private := func(k Key) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(k.Derive(purpose)) }
	var accepted []ed25519.PublicKey
	for _, k := range keys {
		public := private(k).Public().(ed25519.PublicKey)
		accepted = append(accepted, public)
	}
	own := private(keys[0])
	farFuture := time.Unix(1<<33, 0)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: farFuture}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, own.Public(), own)
	if err != nil {
		return nil, fmt.Errorf("making a certificate of the key: %w", err)
	}
	pair := tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: own}
	verify := func(c tls.ConnectionState) error {
		if len(c.PeerCertificates) == 0 {
			return ErrOtherKey
		}
		presented := c.PeerCertificates[0].PublicKey
		isPresented := func(k ed25519.PublicKey) bool { return k.Equal(presented) }
		if slices.ContainsFunc(accepted, isPresented) {
			return nil
		}
		return ErrOtherKey
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{pair},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection replaces the check of names and authorities
		SessionTicketsDisabled: true, // each connection proves the key anew
		VerifyConnection:       verify,
		// Both use the same X25519 key share. With the default list, each connection would also generate a slow P-384 one.
		CurvePreferences: []tls.CurveID{tls.X25519MLKEM768, tls.X25519},
	}, nil
}

package healthcheck

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"sync"
)

// pemLimit is the largest size of a file with certificates or keys, in bytes.
const pemLimit = 16 << 20

// pemFiles caches a value that is made from files, and makes the value again if one of the files has changed.
type pemFiles[T any] struct {
	what  string // name of the value, for errors
	paths []string
	make  func(texts [][]byte) (T, error)

	mu   sync.Mutex
	seen []version // the versions of the files from which the field last was made; guarded by mu
	last T         // guarded by mu
}

// version changes with the content of a file.
type version struct{ changed, size int64 }

func (f *pemFiles[T]) get() (T, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var none T
	current := make([]version, len(f.paths))
	for i, path := range f.paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return none, fmt.Errorf("reading %s: %w: %w", f.what, errCannot, err)
		case !info.Mode().IsRegular() || info.Size() > pemLimit:
			return none, fmt.Errorf("reading %s: %w: %s is not a file of at most %d bytes",
				f.what, errCannot, path, pemLimit)
		}
		current[i] = version{changed: info.ModTime().UnixNano(), size: info.Size()}
	}
	if slices.Equal(current, f.seen) {
		return f.last, nil
	}

	texts := make([][]byte, len(f.paths))
	for i, path := range f.paths {
		var err error
		if texts[i], err = os.ReadFile(path); err != nil {
			return none, fmt.Errorf("reading %s: %w: %w", f.what, errCannot, err)
		}
	}
	made, err := f.make(texts)
	if err != nil {
		return none, err
	}
	f.last = made
	f.seen = current
	return made, nil
}

// trusted returns the certificate authorities in a file.
func trusted(path string) *pemFiles[*x509.CertPool] {
	parse := func(texts [][]byte) (*x509.CertPool, error) {
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(texts[0]) {
			return nil, fmt.Errorf("%w: %s has no certificate in PEM form", errCannot, path)
		}
		return pool, nil
	}
	return &pemFiles[*x509.CertPool]{what: "the authorities", paths: []string{path}, make: parse}
}

// ownCertificate returns the client certificate of a check.
func ownCertificate(certificate, key string) *pemFiles[*tls.Certificate] {
	parse := func(texts [][]byte) (*tls.Certificate, error) {
		pair, err := tls.X509KeyPair(texts[0], texts[1])
		if err != nil {
			return nil, fmt.Errorf("%w: certificate %s with key %s: %w", errCannot, certificate, key, err)
		}
		return &pair, nil
	}
	return &pemFiles[*tls.Certificate]{
		what:  "the check's own certificate",
		paths: []string{certificate, key},
		make:  parse,
	}
}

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
	parse func(texts [][]byte) (T, error) // makes the value from the contents of the files, in the order of paths

	mu       sync.Mutex
	versions []fileVersion // the versions of the files from which value was made; guarded by mu
	value    T             // guarded by mu
}

// fileVersion is the modification time and the size of a file. It changes with the content of the file.
type fileVersion struct{ changed, size int64 }

// get returns the value. It reads the files only if they have changed.
func (f *pemFiles[T]) get() (T, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var none T
	current := make([]fileVersion, len(f.paths))
	for i, path := range f.paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return none, fmt.Errorf("reading %s: %w: %w", f.what, errCannotCheck, err)
		case !info.Mode().IsRegular() || info.Size() > pemLimit:
			return none, fmt.Errorf("reading %s: %w: %s is not a file of at most %d bytes",
				f.what, errCannotCheck, path, pemLimit)
		}
		current[i] = fileVersion{changed: info.ModTime().UnixNano(), size: info.Size()}
	}
	if slices.Equal(current, f.versions) {
		return f.value, nil
	}

	texts := make([][]byte, len(f.paths))
	for i, path := range f.paths {
		var err error
		if texts[i], err = os.ReadFile(path); err != nil {
			return none, fmt.Errorf("reading %s: %w: %w", f.what, errCannotCheck, err)
		}
	}
	value, err := f.parse(texts)
	if err != nil {
		return none, err
	}
	f.value = value
	f.versions = current
	return value, nil
}

// authorities returns the certificate authorities in a file.
func authorities(path string) *pemFiles[*x509.CertPool] {
	parse := func(texts [][]byte) (*x509.CertPool, error) {
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(texts[0]) {
			return nil, fmt.Errorf("%w: %s has no certificate in PEM form", errCannotCheck, path)
		}
		return pool, nil
	}
	return &pemFiles[*x509.CertPool]{what: "the authorities", paths: []string{path}, parse: parse}
}

// ownCertificate returns the client certificate of a check.
func ownCertificate(certificate, key string) *pemFiles[*tls.Certificate] {
	parse := func(texts [][]byte) (*tls.Certificate, error) {
		pair, err := tls.X509KeyPair(texts[0], texts[1])
		if err != nil {
			return nil, fmt.Errorf("%w: certificate %s with key %s: %w", errCannotCheck, certificate, key, err)
		}
		return &pair, nil
	}
	return &pemFiles[*tls.Certificate]{
		what:  "the check's own certificate",
		paths: []string{certificate, key},
		parse: parse,
	}
}

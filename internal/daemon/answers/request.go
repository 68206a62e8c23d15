package answers

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

const (
	// Timeout limits a request. HAProxy's retries and the kernel's ARP requests both give up on a backend after 3 s.
	Timeout = 4 * time.Second
	// maxResponse is how many bytes of a response's header, and of its body, are read.
	maxResponse = 256 << 10
)

// Result is the outcome of one request.
type Result struct {
	Page        string // its ID
	Status      int    // zero if there was no HTTP response
	Certificate peermsg.Certificate
}

// Request gets a page from this node's proxy. It only ever connects to page.Address, whatever the URL's host, and
// follows no redirect. ownNames lists the nodes' names, which a certificate may have without the others needing them.
func Request(ctx context.Context, page config.Page, ownNames []string) Result {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", page.Address.String())
		},
		// The certificate is compared rather than trusted, so we have to see the invalid ones too.
		TLSClientConfig:        &tls.Config{InsecureSkipVerify: true},
		TLSHandshakeTimeout:    Timeout, // a handshake outlives its request
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxResponse,
	}
	result := Result{Page: page.ID}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, string(page.URL), nil)
	if err != nil {
		return result
	}
	request.Header.Set("User-Agent", "haldir")
	if user := request.URL.User; user != nil {
		password, _ := user.Password()
		request.SetBasicAuth(user.Username(), password)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return result
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, maxResponse) // or the proxy would log an aborted request
	result.Status = response.StatusCode
	if response.TLS != nil {
		result.Certificate = describe(response.TLS.PeerCertificates[0], page.Host, ownNames)
	}
	return result
}

// describe returns what the other nodes need to know about a certificate. host is the name that was asked for, if any.
func describe(c *x509.Certificate, host string, ownNames []string) peermsg.Certificate {
	firstLabel := func(name string) string {
		label, _, _ := strings.Cut(strings.TrimPrefix(name, "*."), ".")
		return strings.ToLower(label)
	}
	var names []string
	for _, name := range c.DNSNames {
		label := firstLabel(name)
		isOwn := slices.ContainsFunc(ownNames, func(own string) bool { return firstLabel(own) == label })
		if !isOwn && label != "localhost" {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	all := hindrance.NamesOf(slices.Compact(names)...)
	sent := all.Within(peermsg.MaxCertificateNames)
	return peermsg.Certificate{
		Expires:    c.NotAfter.Unix(),
		Names:      sent,
		More:       sent != all,
		FitsHost:   host != "" && c.VerifyHostname(host) == nil,
		SelfSigned: bytes.Equal(c.RawIssuer, c.RawSubject),
	}
}

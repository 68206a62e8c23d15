package healthcheck

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// HTTP sends one HTTP/1.1 request and passes if the response is as expected. It neither follows redirects nor
// uses a proxy.
type HTTP struct {
	// Method defaults to GET.
	Method string `json:"method,omitempty"`
	// Path begins with "/" and may have a query. It defaults to "/".
	Path string `json:"path,omitempty"`
	// Host is the Host header. It defaults to the target's address and port.
	Host string `json:"host,omitempty"`
	// Headers are sent in addition to Host, User-Agent and the headers that describe the body.
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
	Expect  HTTPExpect        `json:"expect,omitzero"`
}

func (s HTTP) checker() (Checker, error) {
	p, err := s.probe("http")
	if err != nil {
		return nil, err
	}
	return overTCP(func(ctx context.Context, _ time.Time, t Target, conn *session) Result {
		conn.letServerClose()
		return p.exchange(ctx, conn, t)
	}), nil
}

// HTTPS is HTTP over TLS.
type HTTPS struct {
	HTTP
	TLS
	// HTTP2 uses HTTP/2 instead of HTTP/1.1.
	HTTP2 bool `json:"http2,omitempty"`
}

func (s HTTPS) checker() (Checker, error) {
	p, err := s.probe("https")
	if err != nil {
		return nil, err
	}
	client, err := s.TLS.client(s.Host, "http/1.1")
	if err != nil {
		return nil, err
	}
	if s.HTTP2 {
		client.config.NextProtos = []string{"h2"}
	}
	return client.overTLS(func(ctx context.Context, t Target, conn *session) Result {
		if s.HTTP2 {
			request := p.newRequest(ctx, t)
			judge := func(response *http.Response) Result { return p.expect.judge(response, t) }
			return requestHTTP2(ctx, conn.secure, request, judge)
		}
		conn.letServerClose()
		return p.exchange(ctx, conn.secure, t)
	}), nil
}

// httpProbe is a compiled HTTP Spec.
type httpProbe struct {
	request http.Request // without address, context and body
	body    string
	expect  *httpMatcher
}

// probe validates the options and compiles them for the scheme "http" or "https".
func (s HTTP) probe(scheme string) (*httpProbe, error) {
	p := &httpProbe{body: s.Body}
	s.Method = cmp.Or(s.Method, http.MethodGet)
	s.Path = cmp.Or(s.Path, "/")
	wellFormed := httpguts.ValidHeaderFieldName(s.Method) // methods have the same syntax as header names
	if !wellFormed || s.Method == http.MethodConnect {
		return nil, fmt.Errorf("method %q: not a method for a check", s.Method)
	}

	onlyPath := strings.HasPrefix(s.Path, "/") && !strings.Contains(s.Path, "#")
	target, err := url.ParseRequestURI(s.Path)
	if err != nil || !onlyPath {
		return nil, errors.New("path: not a path on a server")
	}
	target.Scheme = scheme
	if strings.HasPrefix(s.Path, "//") { // which url would parse as a host
		return nil, errors.New("path: begins with two slashes")
	}
	if !isHost(s.Host) {
		return nil, fmt.Errorf("host %q: not a value for the Host header", s.Host)
	}

	header := http.Header{}
	for name, value := range s.Headers {
		if err := ValidHeader(name, value); err != nil {
			return nil, fmt.Errorf("headers: %w", err)
		}
		name = http.CanonicalHeaderKey(name)
		if len(header[name]) > 0 {
			return nil, fmt.Errorf("headers: %s is set twice", name)
		}
		header.Set(name, value)
	}
	if header.Get("User-Agent") == "" {
		header.Set("User-Agent", "haldir")
	}

	if p.expect, err = s.Expect.matcher(s.Method); err != nil {
		return nil, fmt.Errorf("expect: %w", err)
	}
	p.request = http.Request{
		Method:     s.Method,
		URL:        target,
		Host:       s.Host,
		Header:     header,
		Close:      true,
		Proto:      "HTTP/1.1",
		ProtoMajor: 1,
		ProtoMinor: 1,
	}
	return p, nil
}

// ValidHeader returns an error if a check cannot send a header.
func ValidHeader(name, value string) error {
	switch {
	case !httpguts.ValidHeaderFieldName(name):
		return fmt.Errorf("%q is not a header name", name)
	case !httpguts.ValidHeaderFieldValue(value):
		return fmt.Errorf("%s: the value has characters that a header cannot have", name)
	}
	switch http.CanonicalHeaderKey(name) {
	case "Host":
		return errors.New("the Host header is the option host")
	case "Content-Length", "Transfer-Encoding", "Connection", "Trailer":
		return fmt.Errorf("%s is set by the check itself", http.CanonicalHeaderKey(name))
	}
	return nil
}

func (p *httpProbe) newRequest(ctx context.Context, t Target) *http.Request {
	request := p.request.Clone(ctx)
	request.URL.Host = t.Address.String()
	if p.body != "" {
		request.Body = io.NopCloser(strings.NewReader(p.body))
		request.ContentLength = int64(len(p.body))
	}
	return request
}

// interimLimit is the number of 1xx responses after which a check stops waiting for the final one.
const interimLimit = 5

// exchange sends the request over HTTP/1.1 and returns the result for the response.
func (p *httpProbe) exchange(ctx context.Context, conn io.ReadWriter, t Target) Result {
	request := p.newRequest(ctx, t)
	if err := request.Write(conn); err != nil {
		return exchangeResult(err, "the server to read the request")
	}

	const awaited = "the answer"
	limit := &limitedReader{from: conn}
	reader := bufio.NewReaderSize(limit, 4096)
	for range interimLimit {
		limit.left = readLimit
		response, err := http.ReadResponse(reader, request)
		if err != nil {
			closedSilently := errors.Is(err, io.ErrUnexpectedEOF) && limit.taken == 0
			if limit.err != nil || closedSilently {
				return exchangeResult(errors.Join(limit.err, err), awaited)
			}
			return failure(ReasonMalformed, shorten(err.Error()))
		}
		final := response.StatusCode == http.StatusSwitchingProtocols || response.StatusCode >= http.StatusOK
		if final {
			limit.left = bodyFraming * readLimit
			return p.expect.judge(response, t)
		}
	}
	return failure(ReasonTooLong, fmt.Sprintf("%d interim answers and no final one", interimLimit))
}

// bodyFraming is the factor by which a body may be longer on the wire than readLimit, because each chunk has a
// header.
const bodyFraming = 8

// limitedReader fails with errTooLong once its field left has counted down to zero bytes. It records the error that
// ended the reading.
type limitedReader struct {
	from  io.Reader
	left  int   // the number of bytes that may still be read
	taken int   // the number of bytes read so far
	err   error // the last error other than io.EOF; nil if there was none
}

func (l *limitedReader) Read(b []byte) (int, error) {
	if l.left <= 0 {
		l.err = errTooLong
		return 0, errTooLong
	}
	if len(b) > l.left {
		b = b[:l.left]
	}
	n, err := l.from.Read(b)
	l.left -= n
	l.taken += n
	if err != nil && !errors.Is(err, io.EOF) {
		l.err = err
	}
	return n, err
}

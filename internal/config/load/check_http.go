package load

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

func readHTTP(t *table) healthcheck.HTTP {
	method := t.str("method", "an HTTP method, such as \"GET\"")
	upper := strings.ToUpper(method.value)
	if slices.Contains([]string{"GET", "HEAD", "POST", "PUT", "OPTIONS"}, upper) {
		method.value = upper
	}
	path := t.text("path", pathLegal)
	path.value = strings.TrimSpace(path.value)
	if path.good && !strings.HasPrefix(path.value, "/") {
		path.good = false
		t.found.add(path.place, problem{
			message:    "not a path",
			legal:      pathLegal,
			suggestion: strconv.Quote("/" + path.value),
		})
	}
	host := t.str("host", "the value of the Host header")
	headers := t.stringTable("headers", healthcheck.ValidHeader)
	body := t.text("body", "the request's body")

	t.checkHTTP(method, healthcheck.HTTP{Method: method.value}, "GET, HEAD, POST, OPTIONS or another method")
	t.checkHTTP(path, healthcheck.HTTP{Path: path.value}, pathLegal)
	t.checkHTTP(host, healthcheck.HTTP{Host: host.value}, "a host name, optionally with a port")
	return healthcheck.HTTP{
		Method:  method.or("GET"),
		Path:    path.or("/"),
		Host:    host.value,
		Headers: headers,
		Body:    body.value,
		Expect:  readExpect(t, method.value),
	}
}

// checkHTTP reports an error at f if spec is invalid. The spec must contain only the value of f.
func (t *table) checkHTTP(f field[string], spec healthcheck.HTTP, legal string) {
	if f.good {
		err := healthcheck.Encode(spec).Validate("http")
		t.found.accept(f.place, problemOf(err, legal))
	}
}

const pathLegal = `a path that begins with one "/", optionally with a query`

func readExpect(parent *table, method string) healthcheck.HTTPExpect {
	e := healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{{Low: 200, High: 299}}}
	if v, present := parent.get("expect"); present && v.node.Kind == syntax.Integer {
		v.reportType("a table", "{ status = [200] }", "")
		return e
	}
	t := parent.table("expect")
	if t == nil {
		return e
	}
	if status := t.statuses("status"); status != nil {
		e.Status = status
	}
	body := t.text("body", "text")
	const regexpLegal = "a regular expression in Go's syntax (RE2)"
	pattern := t.text("body_regexp", regexpLegal)
	onlyPattern := healthcheck.HTTPExpect{BodyRegexp: pattern.value}
	t.checkHTTP(pattern, healthcheck.HTTP{Expect: onlyPattern}, regexpLegal)
	e.JSON = readJSONFields(t, method)
	for _, f := range []field[string]{body, pattern} {
		if f.good && f.value != "" && method == "HEAD" {
			t.found.add(f.place, problem{message: "an answer to HEAD has no body"})
		}
	}
	needsBody := body.value != "" || len(e.JSON) > 0
	if needsBody && !slices.ContainsFunc(e.Status, mayHaveBody) {
		t.found.warn(t.at("status"), problem{
			message: "an answer with this status has no body" + neverPasses,
			legal:   "another status, such as 200, or no expectation about the body",
		})
	}
	e.Body = body.value
	e.BodyRegexp = pattern.value
	e.Headers = t.stringTable("headers", func(name, _ string) error {
		expect := healthcheck.HTTPExpect{Headers: map[string]string{name: ""}}
		options := healthcheck.Encode(healthcheck.HTTP{Expect: expect})
		return options.Validate("http")
	})
	t.finish()
	return e
}

// mayHaveBody reports whether some of the statuses allow a body (RFC 9110, section 6.4.1).
func mayHaveBody(r healthcheck.StatusRange) bool {
	const noContent, notModified = 204, 304
	return r.Low != r.High || (r.Low != noContent && r.Low != notModified)
}

func readHTTPS(t *table) healthcheck.Spec {
	return healthcheck.HTTPS{HTTP: readHTTP(t), TLS: readTLS(t), HTTP2: t.boolean("http2").value}
}

// problemOf converts an error from package healthcheck to a problem; err may be nil. It strips the prefixes that name
// the key, because the place of the finding already shows the key.
func problemOf(err error, legal string) problem {
	if err == nil {
		return problem{}
	}
	text := err.Error()
	for _, prefix := range []string{`options of type "http": `, "expect: ", "headers: ", "body_regexp: "} {
		text = strings.TrimPrefix(text, prefix)
	}
	return problem{message: text, legal: legal}
}

func readTLSHandshake(t *table) healthcheck.Spec {
	spec := healthcheck.TLSHandshake{TLS: readTLS(t)}
	names, _ := t.strings("alpn", `the name of a protocol, such as "h2"`)
	const maxLength = 255 // RFC 7301, section 3.1
	for _, f := range names {
		wrongLength := f.value == "" || len(f.value) > maxLength
		if f.good && wrongLength {
			t.found.add(f.place, problem{message: "not the name of a protocol", legal: "1 to 255 bytes"})
		}
		spec.ALPN = append(spec.ALPN, f.value)
	}
	return spec
}

func readTLS(t *table) healthcheck.TLS {
	settings := readTLSKeys(t)
	t.warnCertificate(settings)
	return settings
}

// warnCertificate warns if the check needs a certificate for an IP address. Usually only private
// authorities issue such certificates.
func (t *table) warnCertificate(settings healthcheck.TLS) {
	namesServer := t.has("host") || t.has("sni")
	trustsPublicCAs := !t.has("ca") && !settings.SkipVerify
	if !namesServer && trustsPublicCAs {
		t.found.warn(t.as(theBlock), problem{
			message: "the certificate must contain the address that is checked, and few do",
			legal:   `the server's name, as in sni = "www.example.org", or skip_verify = true`,
		})
	}
}

func readTLSKeys(t *table) healthcheck.TLS {
	sni := t.hostName("sni")
	skip := t.boolean("skip_verify")
	pem := matching("the absolute path of a PEM file", "not an absolute path", filepath.IsAbs)
	ca := t.read[string]("ca", pem)
	certificate := t.read[string]("certificate", pem)
	key := t.read[string]("key", pem)
	if key.good && !certificate.set {
		t.found.add(key.place, problem{message: "a key without its certificate", legal: "set certificate too"})
	}
	version := t.choice("min_version", healthcheck.TLSVersions())
	warning := t.duration("expiry_warning", expirySpan())
	failure := t.duration("expiry_failure", expirySpan())
	if ca.good && skip.value {
		t.found.add(ca.place, problem{message: "no effect with skip_verify = true", legal: "ca or skip_verify = true"})
	}
	warns := warning.good && warning.value != 0
	if warns && failure.good && warning.value <= failure.value {
		limit := phrase.Duration(failure.value, phrase.Exact)
		t.found.add(warning.place, problem{
			message: fmt.Sprintf("not earlier than expiry_failure = %q: the warning would come too late", limit),
			legal:   fmt.Sprintf(`more than %q, or "0s" for no warning`, limit),
		})
	}

	defaultWarning := max(defaultExpiryWarning, 2*failure.value)
	return healthcheck.TLS{
		SNI:           sni.value,
		SkipVerify:    skip.value,
		CA:            ca.value,
		Certificate:   certificate.value,
		Key:           key.value,
		MinVersion:    version.or("1.2"),
		ExpiryWarning: healthcheck.Span(warning.or(defaultWarning)),
		ExpiryFailure: healthcheck.Span(failure.value),
	}
}

// defaultExpiryWarning is two weeks.
const defaultExpiryWarning = 14 * 24 * time.Hour

func expirySpan() span {
	const year = 365 * 24 * time.Hour
	return span{low: time.Minute, high: 10 * year, zero: "never"}
}

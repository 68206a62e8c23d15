package healthcheck

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// HTTPExpect holds the conditions that an HTTP response must meet.
type HTTPExpect struct {
	// Status lists the accepted status codes. It defaults to 200 to 299.
	Status []StatusRange `json:"status,omitempty"`
	// Body is a text that must occur in the first 64 KiB of the body.
	Body string `json:"body,omitempty"`
	// BodyRegexp must match within the first 64 KiB of the body. It uses the syntax of package regexp.
	BodyRegexp string `json:"body_regexp,omitempty"`
	// JSON maps fields of the body to their required values. The body must be a JSON document of at most 64 KiB. The
	// keys are paths, such as "checks.0.state", and the values are strings, numbers or booleans.
	JSON map[string]any `json:"json,omitempty"`
	// Headers maps the names of required headers to their values. An empty value accepts any value.
	Headers map[string]string `json:"headers,omitempty"`
}

// StatusRange is a range of status codes from Low to High, both within 100 to 599. It is written "200" or
// "200-299".
type StatusRange struct{ Low, High int }

// AnyStatus contains every status code.
var AnyStatus = StatusRange{Low: 100, High: 599}

// MarshalText implements encoding.TextMarshaler.
func (r StatusRange) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// Compare orders ranges by Low, and then by High.
func (r StatusRange) Compare(other StatusRange) int {
	return cmp.Or(cmp.Compare(r.Low, other.Low), cmp.Compare(r.High, other.High))
}

func (r StatusRange) String() string {
	if r.Low == r.High {
		return strconv.Itoa(r.Low)
	}
	return fmt.Sprintf("%d-%d", r.Low, r.High)
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *StatusRange) UnmarshalText(text []byte) error {
	low, high, isRange := strings.Cut(string(text), "-")
	if !isRange {
		high = low
	}
	if err := parseStatusCode(low, &r.Low); err != nil {
		return err
	}
	if err := parseStatusCode(high, &r.High); err != nil {
		return err
	}
	if r.Low > r.High {
		return fmt.Errorf("the range %s is upside down", shorten(string(text)))
	}
	return nil
}

// parseStatusCode reads a status code of three digits. After an error, the code is unchanged.
func parseStatusCode(text string, code *int) error {
	n, err := strconv.ParseUint(text, 10, 16)
	threeDigits := err == nil && len(text) == 3
	if !threeDigits || n < 100 || n > 599 {
		return fmt.Errorf("%q is not a status code", shorten(text))
	}
	*code = int(n)
	return nil
}

// httpMatcher is a compiled HTTPExpect.
type httpMatcher struct {
	HTTPExpect
	names []string       // the keys of Headers, sorted
	paths []string       // the keys of JSON, sorted
	body  *regexp.Regexp // the compiled BodyRegexp; nil if there is none
}

func (e HTTPExpect) matcher(method string) (*httpMatcher, error) {
	m := &httpMatcher{HTTPExpect: e}
	if len(m.Status) == 0 {
		m.Status = []StatusRange{{Low: 200, High: 299}}
	}
	for name := range e.Headers {
		if !httpguts.ValidHeaderFieldName(name) {
			return nil, fmt.Errorf("headers: %q is not a header name", name)
		}
	}
	m.names = slices.Sorted(maps.Keys(e.Headers))

	for path, value := range e.JSON {
		if err := ValidJSONPath(path); err != nil {
			return nil, fmt.Errorf("json: %w", err)
		}
		if err := validJSONValue(value); err != nil {
			return nil, fmt.Errorf("json: %w", err)
		}
	}
	m.paths = slices.Sorted(maps.Keys(e.JSON))

	if method == http.MethodHead && e.needsBody() {
		return nil, errors.New("an answer to HEAD has no body")
	}
	if e.BodyRegexp != "" {
		var err error
		if m.body, err = regexp.Compile(e.BodyRegexp); err != nil {
			return nil, fmt.Errorf("body_regexp: %w", err)
		}
	}
	return m, nil
}

// needsBody reports whether there are conditions for the body.
func (e HTTPExpect) needsBody() bool { return e.Body != "" || e.BodyRegexp != "" || len(e.JSON) > 0 }

// judge compares the response with the conditions. It reads the body only if there are conditions for it.
func (m *httpMatcher) judge(response *http.Response, t Target) Result {
	status := "status " + strconv.Itoa(response.StatusCode)
	accepts := func(r StatusRange) bool {
		return r.Low <= response.StatusCode && response.StatusCode <= r.High
	}
	if !slices.ContainsFunc(m.Status, accepts) {
		detail := status
		location := response.Header.Get("Location")
		if location != "" && !t.Secret {
			detail += " to " + shorten(location)
		}
		return Result{Outcome: Fail, Reason: ReasonStatus, Detail: detail, StatusCode: response.StatusCode}
	}

	for _, name := range m.names {
		want := m.Headers[name]
		values := response.Header.Values(name)
		switch {
		case len(values) == 0:
			return failure(ReasonHeader, name+" is missing")
		case want != "" && !slices.Contains(values, want):
			got := quoted([]byte(values[0]))
			return failure(ReasonHeader, name+": "+got)
		}
	}

	if !m.needsBody() {
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: status}
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, readLimit))
	if err != nil {
		return bodyResult(err)
	}
	if len(m.paths) > 0 {
		if r, equal := judgeJSON(body, m.paths, m.JSON); !equal {
			return r
		}
	}
	if m.matchesText(body) {
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: status}
	}
	detail := fmt.Sprintf("not in %d bytes: %s", len(body), quoted(body))
	if len(body) == readLimit {
		detail = fmt.Sprintf("not in the first %d bytes", readLimit)
	}
	return failure(ReasonBody, detail)
}

// matchesText reports whether a body meets the conditions Body and BodyRegexp.
func (m *httpMatcher) matchesText(body []byte) bool {
	if !strings.Contains(string(body), m.Body) {
		return false
	}
	return m.body == nil || m.body.Match(body)
}

// bodyResult returns the result for an error that occurred while reading a body.
func bodyResult(err error) Result {
	r := exchangeResult(err, "the end of the body")
	if r.Reason == ReasonError {
		r.Reason = ReasonMalformed
	}
	return r
}

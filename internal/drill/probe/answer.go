package probe

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

const (
	// maxAnswer is the maximum number of octets to read from an answer.
	maxAnswer = 16 << 10
	// maxName is the maximum length of a server's name in octets.
	maxName = 60
)

// request returns the data to send. It is nil if the request is only a connection.
func (t Target) request() []byte {
	if t.Protocol != "http" {
		return t.Send
	}
	host := cmp.Or(t.Host, t.Address.String())
	path := cmp.Or(t.Path, "/")
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: haldir-drill\r\nConnection: close\r\n\r\n",
		path, host)
}

// connectsOnly reports whether the request is only a connection.
func (t Target) connectsOnly() bool {
	return t.Protocol == "tcp" && len(t.Expect) == 0 && t.Who == ""
}

// judgement is the result for the part of an answer that has arrived.
type judgement struct {
	final bool   // further data cannot change the result
	wrong string // why the answer is not good; empty if it is
	who   string // the server, if the answer identifies it
}

// judge checks the part of an answer that has arrived. The parameter last is true if no more data will follow.
func (t Target) judge(answer []byte, last bool) judgement {
	last = last || len(answer) >= maxAnswer
	if t.Protocol == "http" {
		return t.judgeHTTP(answer, last)
	}
	line, _, ended := bytes.Cut(answer, []byte("\n"))
	found := bytes.Contains(answer, t.Expect)
	nameMissing := t.Who != "" && !ended
	incomplete := !found || nameMissing
	switch {
	case incomplete && !last:
		return judgement{}
	case !found:
		excerpt := safetext.Line(string(line), maxName)
		wrong := fmt.Sprintf("the answer %q does not contain %q", excerpt, t.Expect)
		return judgement{final: true, wrong: wrong}
	case t.Who == "":
		return judgement{final: true}
	}
	return judgement{final: true, who: safetext.Line(string(line), maxName)}
}

func (t Target) judgeHTTP(answer []byte, last bool) judgement {
	head, body, headEnded := bytes.Cut(answer, []byte("\r\n\r\n"))
	line, _, lineEnded := bytes.Cut(body, []byte("\n"))
	found := bytes.Contains(answer, t.Expect)
	nameMissing := t.Who == "line" && !lineEnded
	incomplete := !headEnded || nameMissing || !found
	if incomplete && !last {
		return judgement{}
	}

	status := statusOf(head)
	if !headEnded || status == 0 {
		return judgement{final: true, wrong: "the answer is not HTTP"}
	}
	j := judgement{final: true}
	switch t.Who {
	case "": // the server is not identified
	case "line":
		j.who = safetext.Line(string(line), maxName)
	default:
		j.who = safetext.Line(headerOf(head, t.Who), maxName)
	}
	switch {
	case !t.acceptsStatus(status):
		j.wrong = fmt.Sprintf("HTTP status %d", status)
	case !found:
		j.wrong = fmt.Sprintf("HTTP status %d without %q", status, t.Expect)
	}
	return j
}

// acceptsStatus reports whether a good answer may have this HTTP status.
func (t Target) acceptsStatus(status int) bool {
	if t.Status == 0 {
		return status < http.StatusInternalServerError
	}
	return status == t.Status
}

// statusOf returns the status in the first line of a response, or 0 if it is invalid. Parsing the whole response with
// net/http would double the cost of a request.
func statusOf(head []byte) int {
	line, _, _ := bytes.Cut(head, []byte("\r\n"))
	version, rest, _ := bytes.Cut(line, []byte(" "))
	code, _, _ := bytes.Cut(rest, []byte(" "))
	status, err := strconv.Atoi(string(code))
	if err != nil {
		return 0
	}
	threeDigits := status >= 100 && status <= 999
	isHTTP1 := bytes.HasPrefix(version, []byte("HTTP/1."))
	if !threeDigits || !isHTTP1 {
		return 0
	}
	return status
}

// headerOf returns the value of the first header with this name.
func headerOf(head []byte, name string) string {
	for line := range bytes.SplitSeq(head, []byte("\r\n")) {
		key, value, _ := bytes.Cut(line, []byte(":"))
		if len(key) == len(name) && strings.EqualFold(string(key), name) {
			return string(bytes.TrimSpace(value))
		}
	}
	return ""
}

package healthcheck

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Agent reads the state of a server from an agent, a program that runs next to the server. It uses HAProxy's agent
// protocol, in which the agent sends one line of words. The state takes effect at once, without Rise and Fall.
//
//	up, ready            in the pool
//	75%                  in the pool, with that share of its weight
//	drain                in the pool, with weight 0
//	down, fail, stopped  not in the pool; a text after "#" is the reason
//	maint                the same
//
// Each line replaces the previous one: a line without the word "drain" ends a drain.
type Agent struct {
	// Send is the data to send after the connection is established. It may be empty.
	Send Hex `json:"send_hex,omitempty"`
}

func (s Agent) checker() (Checker, error) {
	return overTCP(func(_ context.Context, _ time.Time, _ Target, conn *session) Result {
		const awaited = "the agent's line"
		_, err := conn.Write(s.Send)
		if err != nil && len(s.Send) > 0 { // an error does not matter if there was nothing to send
			return exchangeResult(err, awaited)
		}
		hasNewline := contains([]byte("\n"))
		got, err := readUntil(conn, hasNewline)
		if err != nil {
			r := exchangeResult(err, awaited)
			endedByClose := r.Reason == ReasonClosed && len(got) > 0 // the line needs no newline then
			if !endedByClose {
				return r
			}
		}
		return judgeAgent(string(got))
	}), nil
}

// judgeAgent returns the result for the data that an agent sent. Only the first line counts.
func judgeAgent(line string) Result {
	if end := strings.IndexAny(line, "\r\n\x00"); end >= 0 {
		line = line[:end]
	}
	words, why, _ := strings.Cut(line, "#")

	var down, up, drain, understood bool
	var unknown []string
	var share Share
	isSeparator := func(r rune) bool { return r == ' ' || r == '\t' || r == ',' }
	for _, word := range strings.FieldsFunc(words, isSeparator) {
		known := true
		switch strings.ToLower(word) {
		case "down", "fail", "failed", "stopped", "maint":
			down = true
		case "up", "ready":
			up = true
		case "drain":
			drain = true
		default:
			share, known = agentShare(word, share)
		}
		if known {
			understood = true
		} else {
			unknown = append(unknown, word)
		}
	}

	line = shorten(strings.TrimSpace(line))
	switch {
	case !understood:
		return failure(ReasonMalformed, quoted([]byte(line)))
	case down:
		detail := strings.TrimSpace(words)
		why = strings.TrimSpace(why)
		if why != "" {
			detail += ": " + why
		}
		return Result{Outcome: Fail, Reason: ReasonAgent, Detail: shorten(detail), Decided: true}
	}

	if drain {
		share = Percent(0)
	}
	r := Result{Outcome: Pass, Reason: ReasonAnswered, Detail: line, Share: share, Decided: up}
	if len(unknown) > 0 {
		r.Warning = true
		r.Reason = ReasonUnexpected
		detail := fmt.Sprintf("%q is not understood, in %q", unknown[0], line)
		r.Detail = shorten(detail)
	}
	return r
}

// agentShare parses one word of an agent's line, and returns the share that applies after it. A percentage sets the
// share. HAProxy's connection limit (maxconn) is accepted, but leaves the share as before. For any other word,
// agentShare returns before and false.
func agentShare(word string, before Share) (Share, bool) {
	if limit, found := strings.CutPrefix(strings.ToLower(word), "maxconn:"); found {
		_, err := strconv.ParseUint(limit, 10, 32)
		return before, err == nil
	}
	digits, found := strings.CutSuffix(word, "%")
	n, err := strconv.ParseUint(digits, 10, 31) // 31 bits fit into any int
	if !found || err != nil {
		return before, false
	}
	return Percent(int(n)), true
}

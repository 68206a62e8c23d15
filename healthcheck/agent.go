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
		if _, err := conn.Write(s.Send); len(s.Send) > 0 && err != nil {
			return talkResult(err, awaited)
		}
		got, err := readUntil(conn, contains([]byte("\n")))
		if err != nil {
			if r := talkResult(err, awaited); r.Reason != ReasonClosed || len(got) == 0 {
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
	for _, word := range strings.FieldsFunc(words, func(r rune) bool { return r == ' ' || r == '\t' || r == ',' }) {
		known := true
		switch strings.ToLower(word) {
		case "down", "fail", "failed", "stopped", "maint":
			down = true
		case "up", "ready":
			up = true
		case "drain":
			drain = true
		default:
			if share, known = agentShare(word, share); !known {
				unknown = append(unknown, word)
			}
		}
		understood = understood || known
	}
	line = shorten(strings.TrimSpace(line))
	switch {
	case !understood:
		return failure(ReasonMalformed, quoted([]byte(line)))
	case down:
		detail := strings.TrimSpace(words)
		if why = strings.TrimSpace(why); why != "" {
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
		r.Detail = shorten(fmt.Sprintf("%q is not understood, in %q", unknown[0], line))
	}
	return r
}

// agentShare parses a percentage. It accepts and ignores HAProxy's connection limit (maxconn), and returns false
// for all other words.
func agentShare(word string, before Share) (Share, bool) {
	if limit, found := strings.CutPrefix(strings.ToLower(word), "maxconn:"); found {
		_, err := strconv.ParseUint(limit, 10, 32)
		return before, err == nil
	}
	digits, found := strings.CutSuffix(word, "%")
	n, err := strconv.ParseUint(digits, 10, 31)
	if !found || err != nil {
		return before, false
	}
	return Percent(int(n)), true
}

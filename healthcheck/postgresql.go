package healthcheck

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"time"
)

// PostgreSQL starts a login and passes if the server accepts the user or asks for a password. It does not notice
// that all connections of the server are in use, because the server reports that only after the password. If the
// server refuses the user, the check passes with a warning.
type PostgreSQL struct {
	// User is the name for the login. It defaults to "haldir".
	User string `json:"user,omitempty"`
	// Database defaults to the name of the user.
	Database string `json:"database,omitempty"`
}

func (s PostgreSQL) checker() (Checker, error) {
	if err := validUser(s.User); err != nil {
		return nil, err
	}
	if err := validUser(s.Database); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}
	return overTCP(func(_ context.Context, _ time.Time, _ Target, conn *session) Result { return s.start(conn) }), nil
}

func (s PostgreSQL) start(conn io.ReadWriter) Result {
	const awaited = "the answer to the login"
	body := binary.BigEndian.AppendUint32(nil, 3<<16) // protocol 3.0
	body = append(body, "user\x00"+cmp.Or(s.User, "haldir")+"\x00"...)
	if s.Database != "" {
		body = append(body, "database\x00"+s.Database+"\x00"...)
	}
	body = append(body, 0)
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), body...)); err != nil {
		return talkResult(err, awaited)
	}
	welcome := false
	for range 64 {
		var header [5]byte
		if _, err := io.ReadFull(conn, header[:]); err != nil {
			return talkResult(err, awaited)
		}
		length := binary.BigEndian.Uint32(header[1:])
		if length < 4 || length > 8192 {
			return failure(ReasonMalformed, "not a message of this protocol")
		}
		message := make([]byte, length-4)
		if _, err := io.ReadFull(conn, message); err != nil {
			return talkResult(err, awaited)
		}
		switch header[0] {
		case 'R': // the authentication method; 0 if the login is complete
			if len(message) < 4 {
				return failure(ReasonMalformed, "a message without its content")
			}
			if binary.BigEndian.Uint32(message) != 0 {
				// Close without a message: the server would log one.
				return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "the server asks for a password"}
			}
			welcome = true
		case 'Z': // ready for a query
			if !welcome {
				return failure(ReasonMalformed, "ready without a login")
			}
			_, _ = conn.Write([]byte{'X', 0, 0, 0, 4}) // Terminate; the result is already known
			return Result{Outcome: Pass, Reason: ReasonAnswered}
		case 'E':
			return postgresError(message)
		case 'N', 'v', 'S', 'K': // a notice, an older minor version, a setting, a key to cancel by
		default:
			return failure(ReasonMalformed, "unknown kind of message")
		}
	}
	return failure(ReasonMalformed, "the login does not end")
}

// postgresError returns the result for an error message. A working server refuses a user with an error of class
// 28, and an unknown database with 3D000. PgBouncer uses 08P01 for both cases, but that code has other meanings too.
func postgresError(message []byte) Result {
	var code, text string
	for field := range bytes.SplitSeq(message, []byte{0}) {
		switch {
		case len(field) > 1 && field[0] == 'C':
			code = string(field[1:])
		case len(field) > 1 && field[0] == 'M':
			text = string(field[1:])
		}
	}
	detail := shorten("error " + code + ": " + text)
	switch {
	case strings.HasPrefix(code, "28"), code == "3D000",
		code == "08P01" && (strings.HasPrefix(text, "no such ") || strings.HasSuffix(text, " authentication failed")):
		return loginRefused(detail)
	case code == "":
		return failure(ReasonMalformed, "an error without a code")
	}
	return failure(ReasonUnexpected, detail)
}

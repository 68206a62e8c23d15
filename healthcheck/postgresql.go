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
	return overTCP(func(_ context.Context, _ time.Time, _ Target, conn *session) Result {
		return s.start(conn)
	}), nil
}

const (
	// postgresLengthLen is the size of a message's length, which counts its own bytes too.
	postgresLengthLen = 4
	// Limits on the number of messages that a check reads from a server, and on the length of each.
	postgresMessageLimit = 64
	postgresLengthLimit  = 8192
)

// startupMessage returns the message that begins the login.
func (s PostgreSQL) startupMessage() []byte {
	user := cmp.Or(s.User, "haldir")
	body := binary.BigEndian.AppendUint32(nil, 3<<16) // protocol 3.0
	body = append(body, "user\x00"+user+"\x00"...)
	if s.Database != "" {
		body = append(body, "database\x00"+s.Database+"\x00"...)
	}
	body = append(body, 0)

	length := uint32(postgresLengthLen + len(body))
	header := binary.BigEndian.AppendUint32(nil, length)
	return append(header, body...)
}

func (s PostgreSQL) start(conn io.ReadWriter) Result {
	const awaited = "the answer to the login"
	if _, err := conn.Write(s.startupMessage()); err != nil {
		return exchangeResult(err, awaited)
	}

	loggedIn := false
	for range postgresMessageLimit {
		var header [1 + postgresLengthLen]byte // the kind of message, and its length
		if _, err := io.ReadFull(conn, header[:]); err != nil {
			return exchangeResult(err, awaited)
		}
		length := binary.BigEndian.Uint32(header[1:])
		if length < postgresLengthLen || length > postgresLengthLimit {
			return failure(ReasonMalformed, "not a message of this protocol")
		}
		message := make([]byte, length-postgresLengthLen)
		if _, err := io.ReadFull(conn, message); err != nil {
			return exchangeResult(err, awaited)
		}

		switch header[0] {
		case 'R': // the authentication method; 0 if the login is complete
			if len(message) < 4 {
				return failure(ReasonMalformed, "a message without its content")
			}
			method := binary.BigEndian.Uint32(message)
			if method != 0 {
				// Close without a message: the server would log one.
				return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "the server asks for a password"}
			}
			loggedIn = true
		case 'Z': // ready for a query
			if !loggedIn {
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
		if len(field) <= 1 {
			continue
		}
		switch field[0] {
		case 'C':
			code = string(field[1:])
		case 'M':
			text = string(field[1:])
		}
	}

	refusedByServer := strings.HasPrefix(code, "28") || code == "3D000"
	refusedByBouncer := code == "08P01" && isBouncerRefusal(text)
	detail := shorten("error " + code + ": " + text)
	switch {
	case refusedByServer, refusedByBouncer:
		return loginRefused(detail)
	case code == "":
		return failure(ReasonMalformed, "an error without a code")
	}
	return failure(ReasonUnexpected, detail)
}

// isBouncerRefusal reports whether an error text of PgBouncer concerns only this login, and not its other clients.
func isBouncerRefusal(text string) bool {
	switch text {
	case "SSL required":
		return true
	case "login rejected", "no authentication method is found": // no line of the HBA file admits the check
		return true
	}
	return strings.HasPrefix(text, "no such ") || strings.HasSuffix(text, " authentication failed")
}

package healthcheck

import (
	"bufio"
	"context"
	"io"
	"strings"
	"time"
)

// Redis sends PING and passes if the server answers it, even if it requires a password or denies the command.
type Redis struct{}

func (Redis) checker() (Checker, error) {
	return overTCP(func(_ context.Context, _ time.Time, _ Target, conn *session) Result {
		return pingRedis(conn)
	}), nil
}

func pingRedis(conn io.ReadWriter) Result {
	const awaited = "the answer to PING"
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return exchangeResult(err, awaited)
	}
	reader := bufio.NewReader(&limitedReader{from: conn, left: readLimit})
	line, err := reader.ReadString('\n')
	if err != nil {
		return exchangeResult(err, awaited)
	}
	line = strings.TrimRight(line, "\r\n")
	switch {
	case line == "+PONG":
		return Result{Outcome: Pass, Reason: ReasonAnswered}
	case strings.HasPrefix(line, "-NOAUTH"):
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "the server requires a password"}
	case strings.HasPrefix(line, "-NOPERM"):
		return Result{Outcome: Pass, Reason: ReasonAnswered, Detail: "the user may not use PING"}
	case strings.HasPrefix(line, "-"):
		return failure(ReasonUnexpected, shorten(line[1:]))
	}
	return failure(ReasonMalformed, quoted([]byte(line)))
}

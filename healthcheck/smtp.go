package healthcheck

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"time"
)

// SMTP passes if the server sends its banner and accepts EHLO. With StartTLS it must also accept STARTTLS, and
// EHLO after that.
type SMTP struct {
	// Helo is the name in EHLO. It defaults to the local address of the check.
	Helo     string `json:"helo,omitempty"`
	StartTLS bool   `json:"starttls,omitempty"`
	// TLS is used only with StartTLS.
	TLS
}

// Reply codes (RFC 5321, section 4.2.3).
const (
	smtpReady   = 220
	smtpClosing = 221
	smtpOK      = 250
)

func (s SMTP) checker() (Checker, error) {
	if !isHost(s.Helo) {
		return nil, fmt.Errorf("helo %q: not a host name", shorten(s.Helo))
	}
	hasTLSOptions := s.TLS != TLS{}
	if hasTLSOptions && !s.StartTLS {
		return nil, errors.New("TLS options without starttls")
	}
	client, err := s.TLS.client("")
	if err != nil {
		return nil, err
	}
	return overTCP(func(ctx context.Context, now time.Time, t Target, conn *session) Result {
		r, talk := s.begin(conn)
		switch {
		case r.Outcome != Pass || r.Warning: // the dialogue does not continue, see begin
		case s.StartTLS:
			r = s.checkStartTLS(ctx, t, conn, talk, client)
			if r.Outcome == Pass {
				r = client.checkExpiry(now, conn.secure.ConnectionState(), r)
			}
		default:
			talk.quit()
		}
		return r
	}), nil
}

// begin reads the banner and sends EHLO. If the server delays unknown clients, the result is a pass with a warning, and
// the caller must not continue the dialogue.
func (s SMTP) begin(conn *session) (Result, *dialogue) {
	if s.Helo == "" {
		s.Helo = addressLiteral(conn.LocalAddr())
	}
	talk := newDialogue(conn, s.Helo)
	conn.letServerClose()
	r := s.greet(talk)
	if r.Warning {
		// Finish the dialogue, or Postfix's postscreen delays the next check too.
		conn.finalStep = talk.finish
		conn.finalTimeout = smtpFinishTimeout
	}
	return r, talk
}

func (s SMTP) greet(talk *dialogue) Result {
	const unfinishedBanner = "220-"
	first, _ := talk.reader.R.Peek(len(unfinishedBanner))
	unfinished := string(first) == unfinishedBanner // now, because the next read overwrites these bytes
	_, r := talk.expect(smtpReady, "the banner")
	switch {
	case r.Reason == ReasonTimeout && unfinished:
		return Result{
			Outcome: Pass,
			Reason:  ReasonAnswered,
			Warning: true,
			Detail:  "the server greets, but delays unknown clients",
		}
	case r.Outcome != Pass:
		return r
	}
	return s.ehlo(talk)
}

// smtpFinishTimeout is how long to wait for a server that delays unknown clients.
const smtpFinishTimeout = 15 * time.Second

// addressLiteral formats an address for use in place of a host name (RFC 5321, section 4.1.3).
func addressLiteral(own net.Addr) string {
	addrPort := own.(*net.TCPAddr).AddrPort()
	address := addrPort.Addr().Unmap().WithZone("")
	if address.Is4() {
		return "[" + address.String() + "]"
	}
	return "[IPv6:" + address.String() + "]"
}

func (s SMTP) ehlo(talk *dialogue) Result {
	extensions, r := talk.ask("EHLO "+talk.helo, smtpOK)
	if r.Outcome != Pass {
		return r
	}
	lines := strings.Split(strings.ToUpper(extensions), "\n")
	needsStartTLS := s.StartTLS && !talk.secure
	if needsStartTLS && !slices.Contains(lines, "STARTTLS") {
		return failure(ReasonUnexpected, "the server does not offer STARTTLS")
	}
	return r
}

// checkStartTLS switches the dialogue to TLS, repeats EHLO, and quits.
func (s SMTP) checkStartTLS(ctx context.Context, t Target, conn *session, talk *dialogue, client *tlsClient) Result {
	if _, r := talk.ask("STARTTLS", smtpReady); r.Outcome != Pass {
		return r
	}
	// Data that came before TLS might be from an attacker.
	if talk.reader.R.Buffered() > 0 {
		return failure(ReasonMalformed, "more than the answer to STARTTLS")
	}
	if err := client.handshake(ctx, conn, t); err != nil {
		return client.handshakeFailure(ctx, err)
	}

	talk = newDialogue(conn.secure, talk.helo)
	talk.secure = true
	if r := s.ehlo(talk); r.Outcome != Pass {
		return r
	}
	talk.quit()
	return Result{Outcome: Pass, Reason: ReasonAnswered}
}

// dialogue sends lines and reads replies with a code.
type dialogue struct {
	limit  *limitedReader
	reader *textproto.Reader
	writer io.Writer
	helo   string // the name in EHLO
	secure bool   // the dialogue runs over TLS
}

// smtpLimit limits how many bytes of a server's replies are read. It is small because net/textproto is
// slow with long replies.
const smtpLimit = 8 << 10

func newDialogue(conn io.ReadWriter, helo string) *dialogue {
	limit := &limitedReader{from: conn, left: smtpLimit}
	reader := textproto.NewReader(bufio.NewReader(limit))
	return &dialogue{limit: limit, reader: reader, writer: conn, helo: helo}
}

// finish reads the rest of the banner and completes the dialogue, whatever the server replies.
func (d *dialogue) finish() {
	for _, command := range []string{"EHLO " + d.helo, "QUIT"} {
		if err := d.skipReply(); err != nil {
			return
		}
		if r := d.send(command); r.Outcome != Pass {
			return
		}
	}
	_ = d.skipReply()
}

// skipReply reads up to the last line of a reply. In all other lines, a hyphen follows the code.
func (d *dialogue) skipReply() error {
	const codeLen = 3
	for {
		line, err := d.reader.ReadLine()
		if err != nil {
			return err
		}
		more := len(line) > codeLen && line[codeLen] == '-'
		if !more {
			return nil
		}
	}
}

func (d *dialogue) send(line string) Result {
	if _, err := io.WriteString(d.writer, line+"\r\n"); err != nil {
		return exchangeResult(err, "the server to read "+line)
	}
	return Result{Outcome: Pass}
}

// expect reads a reply, which must have the given code, and returns its text without the codes.
func (d *dialogue) expect(code int, awaited string) (string, Result) {
	_, text, err := d.reader.ReadResponse(code)
	if err == nil {
		return text, Result{Outcome: Pass, Reason: ReasonAnswered}
	}
	if other, ok := errors.AsType[*textproto.Error](err); ok {
		reply := fmt.Sprintf("%03d %s", other.Code, other.Msg)
		return "", failure(ReasonUnexpected, shorten(reply))
	}
	if malformed, ok := errors.AsType[textproto.ProtocolError](err); ok {
		return "", failure(ReasonMalformed, shorten(malformed.Error()))
	}
	cause := cmp.Or(d.limit.err, err)
	return "", exchangeResult(cause, awaited)
}

// ask sends a command and reads the reply like expect.
func (d *dialogue) ask(line string, code int) (string, Result) {
	if r := d.send(line); r.Outcome != Pass {
		return "", r
	}
	command, _, _ := strings.Cut(line, " ")
	return d.expect(code, "the answer to "+command)
}

// quit ends the dialogue as the protocol requires. The result is already known.
func (d *dialogue) quit() { _, _ = d.ask("QUIT", smtpClosing) }

package healthcheck

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// MySQL logs in to a MySQL or MariaDB server and passes if the server completes the login. If the server refuses the
// user, the check passes with a warning.
type MySQL struct {
	// User is the name for the login, which has no password. It defaults to "haldir".
	User string `json:"user,omitempty"`
}

func (s MySQL) checker() (Checker, error) {
	if err := validUser(s.User); err != nil {
		return nil, err
	}
	delays := &loginDelays{servers: make(map[serverKey]loginDelay)}
	checkLogin := overTCP(func(_ context.Context, now time.Time, t Target, conn *session) Result {
		login := &mysqlLogin{conn: conn, user: cmp.Or(s.User, "haldir")}
		r := login.run()
		if r.Reason == ReasonTimeout {
			// Finish the login in the background: the server counts interrupted logins, and finally blocks this host.
			conn.finalStep = func() {
				login.run()
				conn.drain()
			}
			conn.finalTimeout = mysqlFinishTimeout
		} else {
			conn.letServerClose()
		}
		delayedRefusal := delays.record(now, t, r, login.greeted)
		if delayedRefusal {
			return delayedLogin(Result{Outcome: Pass})
		}
		return r
	})
	return func(ctx context.Context, now time.Time, t Target) Result {
		if delays.mustSkip(now, t) {
			return delayedLogin(Handshake(ctx, now, t))
		}
		return checkLogin(ctx, now, t)
	}, nil
}

// mysqlFinishTimeout is how long a login may continue after its check has ended.
const mysqlFinishTimeout = 10 * time.Second

func validUser(name string) error {
	if len(name) > 63 || hasNUL(name) {
		return fmt.Errorf("user %q: not a name of up to 63 bytes", shorten(name))
	}
	return nil
}

// Kinds of packets, and capabilities. The names are those of the protocol.
const (
	mysqlOK         = 0x00
	mysqlMoreData   = 0x01
	mysqlAuthSwitch = 0xfe
	mysqlERR        = 0xff
	mysqlVersion10  = 0x0a
	mysqlQuit       = 0x01 // COM_QUIT

	clientLongPassword     = 1 << 0
	clientProtocol41       = 1 << 9
	clientSecureConnection = 1 << 15
	clientPluginAuth       = 1 << 19
)

// Limits on the number of packets that a check reads from a server, and on the length of each.
const (
	mysqlPacketLimit = 6
	mysqlLengthLimit = 4096
)

// mysqlLogin is a login without a password.
type mysqlLogin struct {
	conn    io.ReadWriter
	user    string
	greeted bool // the server's greeting has arrived
}

// run continues until the server has accepted or refused the login. After a timeout it may be called again.
func (l *mysqlLogin) run() Result {
	for range mysqlPacketLimit {
		awaited := "the answer to the login"
		if !l.greeted {
			awaited = "the greeting"
		}
		number, packet, err := readMySQL(l.conn)
		if errors.Is(err, errMySQL) {
			return failure(ReasonMalformed, err.Error())
		}
		if err != nil {
			return exchangeResult(err, awaited)
		}

		var answer []byte // empty except in reply to the greeting, because no password is ever sent
		kind := packet[0]
		switch {
		case kind == mysqlERR:
			return mysqlRefusal(packet)
		case !l.greeted && !isMySQLGreeting(packet):
			return failure(ReasonMalformed, "not a greeting of protocol 10")
		case !l.greeted:
			l.greeted = true
			answer = l.response()
		case kind == mysqlOK:
			_ = writeMySQL(l.conn, 0, []byte{mysqlQuit}) // the result is already known
			return Result{Outcome: Pass, Reason: ReasonAnswered}
		case kind != mysqlAuthSwitch && kind != mysqlMoreData:
			return failure(ReasonMalformed, "unknown kind of answer to the login")
		}
		if err := writeMySQL(l.conn, number+1, answer); err != nil {
			return exchangeResult(err, awaited)
		}
	}
	return failure(ReasonMalformed, "the login does not end")
}

// isMySQLGreeting reports whether a packet begins with protocol 10 and the server's version, which ends with NUL.
func isMySQLGreeting(packet []byte) bool {
	return packet[0] == mysqlVersion10 && bytes.IndexByte(packet, 0) >= 0
}

// response returns the answer to the greeting.
func (l *mysqlLogin) response() []byte {
	const capabilities = clientLongPassword | clientProtocol41 | clientSecureConnection | clientPluginAuth
	r := binary.LittleEndian.AppendUint32(nil, capabilities)
	r = binary.LittleEndian.AppendUint32(r, 1<<24) // largest packet
	r = append(r, 33)                              // utf8_general_ci
	r = append(r, make([]byte, 23)...)             // reserved
	r = append(r, l.user+"\x00"...)
	r = append(r, 0) // the length of the password
	return append(r, "mysql_native_password\x00"...)
}

// mysqlRefusals are the errors by which a working server refuses a user or a host. From 4000 on, the numbers have
// different meanings in MariaDB and MySQL.
var mysqlRefusals = []uint16{
	1044, 1045, 1698, // access denied
	1129,       // this host is blocked after too many interrupted logins; other hosts are not
	1130,       // there is no account for this host
	1203, 1226, // the limits of the user
	1251, 1524, // the authentication method is missing
	1862, 3118, 3159, 3955, // password expired, account locked, TLS required, locked by wrong passwords
	4150, 4151, // in MariaDB: locked by wrong passwords, account locked
}

// mysqlRefusal returns the result for an ERR packet.
func mysqlRefusal(packet []byte) Result {
	const (
		headerLen = 3 // the kind of packet, and the number of the error
		stateLen  = 6 // "#" and the SQLSTATE, which are optional
	)
	if len(packet) < headerLen {
		return failure(ReasonMalformed, "an error without a number")
	}
	code := binary.LittleEndian.Uint16(packet[1:])
	text := packet[headerLen:]
	hasState := len(text) > stateLen && text[0] == '#'
	if hasState {
		text = text[stateLen:]
	}
	detail := fmt.Sprintf("error %d: %s", code, shorten(string(text)))
	if slices.Contains(mysqlRefusals, code) {
		return loginRefused(detail)
	}
	return failure(ReasonUnexpected, detail)
}

var errMySQL = errors.New("not a packet of this protocol")

// readMySQL reads one packet, which has at least one byte.
func readMySQL(r io.Reader) (number byte, packet []byte, err error) {
	var header [4]byte // the length in 3 bytes, little-endian, and the number of the packet
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	length := int(header[0]) | int(header[1])<<8 | int(header[2])<<16
	if length == 0 || length > mysqlLengthLimit {
		return 0, nil, errMySQL
	}
	number = header[3]
	packet = make([]byte, length)
	_, err = io.ReadFull(r, packet)
	return number, packet, err
}

func writeMySQL(w io.Writer, number byte, packet []byte) error {
	n := len(packet)
	header := []byte{byte(n), byte(n >> 8), byte(n >> 16), number} // see readMySQL
	_, err := w.Write(append(header, packet...))
	return err
}

package healthcheck

import (
	"bytes"
	"encoding/hex"
	"io"
	"net"
	"strings"
	"testing"
)

func TestRedis(t *testing.T) {
	tests := []struct {
		say     string
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{"+PONG\r\n", Pass, ReasonAnswered, ""},
		{"-NOAUTH Authentication required.\r\n", Pass, ReasonAnswered, "requires a password"},
		{"-LOADING Redis is loading the dataset in memory\r\n", Fail, ReasonUnexpected, "LOADING Redis"},
		{"$4\r\nPONG\r\n", Fail, ReasonMalformed, "$4"},
		{"+PONG", Fail, ReasonClosed, "PING"},
	}
	for _, tt := range tests {
		server := serveTCP(t, saysThenCloses(tt.say))
		expect(t, Redis{}, server, tt.outcome, tt.reason, tt.detail)
	}
	testHostileServers(t, Redis{})
}

// turn is one step of a server: the expected request, in hexadecimal, and the response.
type turn struct{ hear, say string }

// follows plays these turns, and then closes its side of the connection.
func follows(t *testing.T, parts ...turn) manner {
	return func(conn *net.TCPConn) {
		for _, part := range parts {
			digits := strings.Join(strings.Fields(part.hear), "")
			want, err := hex.DecodeString(digits)
			if err != nil {
				t.Error(err)
			}
			got := make([]byte, len(want))
			_, err = io.ReadFull(conn, got)
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("heard %x and error %v, want %x", got, err, want)
				return
			}
			_, _ = io.WriteString(conn, part.say)
		}
		_ = conn.CloseWrite()
		awaitClose(conn)
	}
}

// The greeting of a MySQL server, and the login of the user haldir.
const (
	mysqlGreeting = "\x4a\x00\x00\x00\x0a8.0.36\x00\x01\x00\x00\x00abcdefgh\x00\xff\xff\x21\x02\x00\xff\xdf\x15" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00ijklmnopqrst\x00caching_sha2_password\x00"
	mysqlResponse = "3e000001 01820800 00000001 21 0000000000000000000000000000000000000000000000" +
		"68616c646972 00 00 6d7973716c5f6e61746976655f70617373776f7264 00"
)

// The answers to a login that make a check pass.
const (
	mysqlWelcome        = "\x07\x00\x00\x02\x00\x00\x00\x02\x00\x00\x00"
	postgresAskPassword = "R\x00\x00\x00\x08\x00\x00\x00\x05"
)

// A packet begins with its length in 3 bytes, its number, and its kind, such as \xff for an error.
func TestMySQL(t *testing.T) {
	denied := "\x2c\x00\x00\x02\xff\x15\x04#28000Access denied for user 'haldir'@'a'"
	tests := []struct {
		name    string
		manner  manner
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name: "welcome",
			manner: follows(t,
				turn{say: mysqlGreeting},
				turn{hear: mysqlResponse, say: mysqlWelcome},
				turn{hear: "0100000001"}, // COM_QUIT
			),
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "user refused",
			manner:  follows(t, turn{say: mysqlGreeting}, turn{hear: mysqlResponse, say: denied}),
			outcome: Pass,
			reason:  ReasonLogin,
			detail:  "error 1045: Access denied",
		},
		{
			name: "another method",
			manner: follows(t,
				turn{say: mysqlGreeting},
				turn{hear: mysqlResponse, say: "\x07\x00\x00\x02\xfeabc\x00de"}, // switch to the method abc
				turn{hear: "00000003", say: "\x03\x00\x00\x04\xff\x15\x04"},     // an empty password, and error 1045
			),
			outcome: Pass,
			reason:  ReasonLogin,
			detail:  "1045",
		},
		{
			name:    "too many connections",
			manner:  follows(t, turn{say: "\x17\x00\x00\x00\xff\x10\x04Too many connections"}),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "error 1040: Too many connections",
		},
		{
			name:    "host blocked",
			manner:  follows(t, turn{say: "\x07\x00\x00\x00\xff\x69\x04abcd"}),
			outcome: Pass,
			reason:  ReasonLogin,
			detail:  "error 1129",
		},
		{
			name:    "another protocol",
			manner:  says("220 mx ready\r\n"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "error without a number",
			manner:  says("\x01\x00\x00\x00\xff"),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "without a number",
		},
		{
			name:    "greeting without an end",
			manner:  says("\x03\x00\x00\x00\x0aab"),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "greeting",
		},
		{
			name:    "empty packet",
			manner:  says("\x00\x00\x00\x00"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "huge packet",
			manner:  floods("\xff\xff\xff\x00", "\x0a"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "login without an end",
			manner:  floods(mysqlGreeting, "\x01\x00\x00\x02\xfe"),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "does not end",
		},
		{
			name:    "nothing after the login",
			manner:  says(mysqlGreeting),
			outcome: Fail,
			reason:  ReasonTimeout,
			detail:  "login",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, MySQL{}, serveTCP(t, tt.manner), tt.outcome, tt.reason, tt.detail)
		})
	}
	testHostileServers(t, MySQL{})
}

// A message of the server begins with a letter for its kind, and its length in 4 bytes.
func TestPostgreSQL(t *testing.T) {
	const login = "00000015 00030000 75736572 00 68616c646972 00 00"
	const welcome = "R\x00\x00\x00\x08\x00\x00\x00\x00"
	const notice = "N\x00\x00\x00\x05\x00"
	const cancelKey = "K\x00\x00\x00\x0c12345678"
	const ready = "Z\x00\x00\x00\x05I"
	// The fields of an error are S for the severity, C for the code and M for the message.
	fails := func(fields string) string {
		length := rune(4 + len(fields))
		return "E\x00\x00\x00" + string(length) + fields
	}
	tests := []struct {
		name    string
		manner  manner
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "password wanted",
			manner:  follows(t, turn{hear: login, say: postgresAskPassword}),
			outcome: Pass,
			reason:  ReasonAnswered,
			detail:  "password",
		},
		{
			name: "welcome, after a notice",
			manner: follows(t,
				turn{hear: login, say: notice + welcome + cancelKey + ready},
				turn{hear: "5800000004"}, // Terminate
			),
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "full",
			manner:  follows(t, turn{hear: login, say: welcome + fails("C53300\x00Mfull\x00\x00")}),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "error 53300: full",
		},
		{
			name:    "welcome without a message",
			manner:  says("R\x00\x00\x00\x04"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "user refused",
			manner:  follows(t, turn{hear: login, say: fails("SFATAL\x00C28000\x00Mno role\x00\x00")}),
			outcome: Pass,
			reason:  ReasonLogin,
			detail:  "error 28000: no role",
		},
		{
			name:    "not in the HBA file of a newer PgBouncer",
			manner:  follows(t, turn{hear: login, say: fails("C08P01\x00Mno authentication method is found\x00\x00")}),
			outcome: Pass,
			reason:  ReasonLogin,
			detail:  "error 08P01: no authentication method is found",
		},
		{
			name:    "a full PgBouncer",
			manner:  follows(t, turn{hear: login, say: fails("C08P01\x00Mno more connections allowed\x00\x00")}),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "error 08P01: no more connections allowed",
		},
		{
			name:    "no database",
			manner:  follows(t, turn{hear: login, say: fails("C3D000\x00\x00")}),
			outcome: Pass,
			reason:  ReasonLogin,
		},
		{
			name:    "starting up",
			manner:  follows(t, turn{hear: login, say: fails("SFATAL\x00C57P03\x00Mstarting up\x00\x00")}),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "error 57P03: starting up",
		},
		{
			name:    "error without a code",
			manner:  follows(t, turn{hear: login, say: fails("Mno\x00\x00")}),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "without a code",
		},
		{
			name:    "another protocol",
			manner:  says("HTTP/1.1 400 Bad Request\r\n"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "another message",
			manner:  says("T\x00\x00\x00\x05I"),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "unknown kind",
		},
		{
			name:    "ready at once",
			manner:  says(ready),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "without a login",
		},
		{
			name:    "huge message",
			manner:  floods("R\x7f\xff\xff\xff", "x"),
			outcome: Fail,
			reason:  ReasonMalformed,
		},
		{
			name:    "endless notices",
			manner:  floods("", notice),
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "does not end",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, PostgreSQL{}, serveTCP(t, tt.manner), tt.outcome, tt.reason, tt.detail)
		})
	}
	testHostileServers(t, PostgreSQL{})
}

package healthcheck

import (
	"bufio"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"time"
)

// speaksSMTP sends banner, and answers each line of the client with the entry of replies for its first word.
// After STARTTLS it uses config. The second result points to the lines that the client has sent.
func speaksSMTP(t *testing.T, banner string, replies map[string]string, config *tls.Config) (manner, *[]string) {
	var heard []string
	serve := func(tcp *net.TCPConn) {
		var conn net.Conn = tcp
		_, _ = io.WriteString(conn, banner)
		lines := bufio.NewReader(conn)
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			line = strings.TrimRight(line, "\r\n")
			heard = append(heard, line)
			word, _, _ := strings.Cut(line, " ")
			_, _ = io.WriteString(conn, replies[word])
			if word == "QUIT" {
				return
			}
			if word == "STARTTLS" && config != nil {
				secure := tls.Server(conn, config)
				conn = secure
				lines = bufio.NewReader(secure)
			}
		}
	}
	return serve, &heard
}

func TestSMTP(t *testing.T) {
	good := map[string]string{
		"EHLO":     "250-mx\r\n250-SIZE\r\n250 STARTTLS\r\n",
		"STARTTLS": "220 go\r\n",
		"QUIT":     "221 bye\r\n",
	}
	with := func(word, reply string) map[string]string {
		m := maps.Clone(good)
		m[word] = reply
		return m
	}
	now := time.Now()
	server, ca := certificate(t, now.Add(-time.Hour), now.Add(24*time.Hour), "127.0.0.1")
	config := &tls.Config{Certificates: []tls.Certificate{server}}
	trust := TLS{CA: writeCA(t, ca)}
	tests := []struct {
		name    string
		banner  string
		replies map[string]string
		spec    SMTP
		outcome Outcome
		reason  Reason
		detail  string
		heard   string
	}{
		{
			name:    "plain",
			banner:  "220-mx\r\n220 ready\r\n",
			replies: good,
			spec:    SMTP{},
			outcome: Pass,
			reason:  ReasonAnswered,
			heard:   "EHLO [127.0.0.1],QUIT",
		},
		{
			name:    "name",
			banner:  "220 mx\r\n",
			replies: good,
			spec:    SMTP{Helo: "lvs.example"},
			outcome: Pass,
			reason:  ReasonAnswered,
			heard:   "EHLO lvs.example,QUIT",
		},
		{
			name:    "STARTTLS",
			banner:  "220 mx\r\n",
			replies: good,
			spec:    SMTP{StartTLS: true, TLS: trust},
			outcome: Pass,
			reason:  ReasonAnswered,
			heard:   "EHLO [127.0.0.1],STARTTLS,EHLO [127.0.0.1],QUIT",
		},
		{
			name:    "STARTTLS, nearly expired",
			banner:  "220 mx\r\n",
			replies: good,
			spec:    SMTP{StartTLS: true, TLS: TLS{CA: trust.CA, ExpiryWarning: Span(48 * time.Hour)}},
			outcome: Pass,
			reason:  ReasonExpires,
		},
		{
			name:    "STARTTLS, unknown authority",
			banner:  "220 mx\r\n",
			replies: good,
			spec:    SMTP{StartTLS: true},
			outcome: Fail,
			reason:  ReasonCertificate,
			heard:   "EHLO [127.0.0.1],STARTTLS",
		},
		{
			name:    "no STARTTLS",
			banner:  "220 mx\r\n",
			replies: with("EHLO", "250 mx\r\n"),
			spec:    SMTP{StartTLS: true},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "does not offer STARTTLS",
		},
		{
			name:    "STARTTLS refused",
			banner:  "220 mx\r\n",
			replies: with("STARTTLS", "454 no\r\n"),
			spec:    SMTP{StartTLS: true},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "454 no",
		},
		{
			name:    "words injected",
			banner:  "220 mx\r\n",
			replies: with("STARTTLS", "220 go\r\n250 evil\r\n"),
			spec:    SMTP{StartTLS: true},
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "more than",
		},
		{
			name:    "busy",
			banner:  "421 too busy\r\n",
			replies: good,
			spec:    SMTP{},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "421 too busy",
		},
		{
			name:    "EHLO refused",
			banner:  "220 mx\r\n",
			replies: with("EHLO", "502 what\r\n"),
			spec:    SMTP{},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "502 what",
		},
		{
			name:    "EHLO not answered",
			banner:  "220 mx\r\n",
			replies: with("EHLO", ""),
			spec:    SMTP{},
			outcome: Fail,
			reason:  ReasonTimeout,
			detail:  "EHLO",
		},
		{
			name:    "QUIT not answered",
			banner:  "220 mx\r\n",
			replies: with("QUIT", ""),
			spec:    SMTP{},
			outcome: Pass,
			reason:  ReasonAnswered,
			heard:   "EHLO [127.0.0.1],QUIT",
		},
		{
			name:    "not SMTP",
			banner:  "hello\r\n",
			replies: good,
			spec:    SMTP{},
			outcome: Fail,
			reason:  ReasonMalformed,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m, heard := speaksSMTP(t, tt.banner, tt.replies, config)
			ended := make(chan struct{})
			address := serveTCP(t, func(conn *net.TCPConn) {
				defer close(ended)
				m(conn)
			})
			result := probe(t, tt.spec, address, timeoutFor(tt.reason))
			wantResult(t, result, tt.outcome, tt.reason, tt.detail)
			<-ended
			got := strings.Join(*heard, ",")
			if tt.heard != "" && got != tt.heard {
				t.Errorf("the server heard %s, want %s", got, tt.heard)
			}
		})
	}
	testHostileServers(t, SMTP{})
	endlessBanner := serveTCP(t, floods("", "220-a\r\n"))
	expect(t, SMTP{}, endlessBanner, Fail, ReasonTooLong, "longer than")
	invalid := []SMTP{
		{Helo: "a b"},
		{SNI: "a"},
	}
	for _, spec := range invalid {
		if _, err := spec.checker(); err == nil {
			t.Errorf("%+v is accepted", spec)
		}
	}
}

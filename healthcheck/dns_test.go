package healthcheck

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// zone answers queries for a.example. change can modify the answer.
func zone(t testing.TB, change func(*dnsmessage.Message)) func([]byte) []byte {
	name := dnsmessage.MustNewName("A.example.")
	return func(query []byte) []byte {
		var m dnsmessage.Message
		if err := m.Unpack(query); err != nil {
			t.Errorf("unpacking the query: %v", err)
			return nil
		}
		if !m.RecursionDesired || len(m.Questions) != 1 {
			t.Errorf("the query is %+v, want one question with recursion", m)
			return nil
		}
		m.Response = true
		q := m.Questions[0]
		header := dnsmessage.ResourceHeader{Name: name, Type: q.Type, Class: dnsmessage.ClassINET}
		switch {
		case !strings.EqualFold(q.Name.String(), "a.example."):
			m.RCode = dnsmessage.RCodeNameError
		case q.Type == dnsmessage.TypeA:
			m.Answers = []dnsmessage.Resource{
				{
					Header: dnsmessage.ResourceHeader{Name: name, Type: dnsmessage.TypeCNAME, Class: dnsmessage.ClassINET},
					Body:   &dnsmessage.CNAMEResource{CNAME: name},
				},
				{Header: header, Body: &dnsmessage.AResource{A: [4]byte{192, 0, 2, 1}}},
				{Header: header, Body: &dnsmessage.AResource{A: [4]byte{192, 0, 2, 2}}},
			}
		case q.Type == dnsmessage.TypeMX:
			body := &dnsmessage.MXResource{Pref: 10, MX: name}
			m.Answers = []dnsmessage.Resource{{Header: header, Body: body}}
		case q.Type == dnsmessage.TypeTXT:
			body := &dnsmessage.TXTResource{TXT: []string{"v=", "1"}}
			m.Answers = []dnsmessage.Resource{{Header: header, Body: body}}
		}
		if change != nil {
			change(&m)
		}
		packed, err := m.Pack()
		if err != nil {
			t.Error(err)
		}
		return packed
	}
}

func TestDNSAnswers(t *testing.T) {
	good := zone(t, nil)
	udp := serveUDP(t, func(b []byte) [][]byte { return [][]byte{good(b)} })
	tcp := serveTCP(t, func(conn *net.TCPConn) {
		query := make([]byte, 512)
		n, _ := conn.Read(query)
		announced := int(binary.BigEndian.Uint16(query)) // the length of the rest, in 2 bytes
		if n < 2 || announced != n-2 {
			t.Errorf("the query has %d bytes, of length %x", n, query[:2])
			return
		}
		reply := good(query[2:n])
		// Send the length separately.
		length := binary.BigEndian.AppendUint16(nil, uint16(len(reply)))
		_, _ = conn.Write(length)
		_, _ = conn.Write(reply)
		awaitClose(conn)
	})
	tests := []struct {
		name    string
		spec    DNS
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "any",
			spec:    DNS{Name: "a.example", Record: "A"},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "expected",
			spec:    DNS{Name: "a.example.", Record: "A", Expect: []string{"192.0.2.2", "192.0.2.1"}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "not expected",
			spec:    DNS{Name: "a.example.", Record: "A", Expect: []string{"192.0.2.3"}},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "192.0.2.3 is not among 192.0.2.1, 192.0.2.2",
		},
		{
			name:    "mx",
			spec:    DNS{Name: "a.example.", Record: "MX", Expect: []string{"10 a.example."}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "txt",
			spec:    DNS{Name: "a.example.", Record: "TXT", Expect: []string{"v=1"}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "none",
			spec:    DNS{Name: "a.example.", Record: "AAAA"},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "no such record",
		},
		{
			name:    "no name",
			spec:    DNS{Name: "b.example.", Record: "A"},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "NXDOMAIN",
		},
		{
			name:    "root by default",
			spec:    DNS{},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "NXDOMAIN",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := probe(t, tt.spec, udp, patient)
			wantResult(t, got, tt.outcome, tt.reason, tt.detail)
			tt.spec.TCP = true
			got = probe(t, tt.spec, tcp, patient)
			wantResult(t, got, tt.outcome, tt.reason, tt.detail)
		})
	}
}

func TestDNSOverUDPWithHostileServers(t *testing.T) {
	spoil := func(change func(*dnsmessage.Message)) func([]byte) [][]byte {
		bad := zone(t, change)
		return func(b []byte) [][]byte { return [][]byte{bad(b)} }
	}
	good := zone(t, nil)
	tests := []struct {
		name    string
		reply   func([]byte) [][]byte
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "silence",
			reply:   mute,
			outcome: Fail,
			reason:  ReasonTimeout,
			detail:  "no reply",
		},
		{
			name:    "garbage",
			reply:   func([]byte) [][]byte { return [][]byte{[]byte("garbage")} },
			outcome: Fail,
			reason:  ReasonTimeout,
		},
		{
			name:    "garbage first",
			reply:   func(b []byte) [][]byte { return [][]byte{{}, []byte("garbage"), good(b)} },
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "much garbage",
			reply:   func([]byte) [][]byte { return make([][]byte, 100) },
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "only answers to other questions",
		},
		{
			name:    "the query itself",
			reply:   func(b []byte) [][]byte { return [][]byte{b} },
			outcome: Fail,
			reason:  ReasonTimeout,
		},
		{
			name:    "another id",
			reply:   spoil(func(m *dnsmessage.Message) { m.ID++ }),
			outcome: Fail,
			reason:  ReasonTimeout,
		},
		{
			name:    "another question",
			reply:   spoil(func(m *dnsmessage.Message) { m.Questions[0].Type = dnsmessage.TypeNS }),
			outcome: Fail,
			reason:  ReasonTimeout,
		},
		{
			name: "refused without a question",
			reply: spoil(func(m *dnsmessage.Message) {
				m.RCode = dnsmessage.RCodeRefused
				m.Questions = nil
				m.Answers = nil
			}),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "REFUSED",
		},
		{
			name:    "broken",
			reply:   spoil(func(m *dnsmessage.Message) { m.RCode = dnsmessage.RCodeServerFailure }),
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "SERVFAIL",
		},
		{
			name: "cut short",
			reply: func(b []byte) [][]byte {
				r := good(b)
				return [][]byte{r[:len(r)-3]}
			},
			outcome: Fail,
			reason:  ReasonMalformed,
			detail:  "reading the answer",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			server := serveUDP(t, tt.reply)
			got := probe(t, DNS{Name: "a.example", Record: "A"}, server, timeoutFor(tt.reason))
			wantResult(t, got, tt.outcome, tt.reason, tt.detail)
		})
	}
	expect(t, DNS{}, closedUDP(t), Fail, ReasonRefused, "")
}

func TestDNSOverTCPWithHostileServers(t *testing.T) {
	testHostileServers(t, DNS{TCP: true})
	echo := serveTCP(t, func(conn *net.TCPConn) { _, _ = io.Copy(conn, conn) })
	expect(t, DNS{TCP: true}, echo, Fail, ReasonMalformed, "another question")
}

func TestDNSRejectsInvalidNames(t *testing.T) {
	invalid := []DNS{
		{Name: "a..b"},
		{Name: strings.Repeat("a", 64)},
		{Name: strings.Repeat("a.", 150)},
		{Record: "ANY"},
	}
	for _, spec := range invalid {
		if _, err := spec.checker(); err == nil {
			t.Errorf("%+v is accepted", spec)
		}
	}
}

func FuzzDNS(f *testing.F) {
	q, err := DNS{Name: "a.example", Record: "MX"}.question()
	if err != nil {
		f.Fatal(err)
	}
	message := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: 1, RecursionDesired: true},
		Questions: []dnsmessage.Question{q},
	}
	packed, err := message.Pack()
	if err != nil {
		f.Fatal(err)
	}
	respond := zone(f, nil)
	f.Add(respond(packed))
	f.Add(packed)
	query := dnsQuery{id: 1, question: q}
	f.Fuzz(func(t *testing.T, message []byte) {
		code, records, err := parseDNS(message, query)
		hasResults := code != 0 || records != nil
		if err != nil && hasResults {
			t.Errorf("code %d and records %q with error %v", code, records, err)
		}
		if slices.Contains(records, "") {
			t.Errorf("an empty record among %q", records)
		}
		spec := DNS{Expect: []string{"10 a.example."}}
		spec.judge(message, query) // must not panic
	})
}

package healthcheck

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// DNS sends one query and passes if the server answers it.
type DNS struct {
	// Name is the domain name of the query, with or without the final dot. It defaults to the root.
	Name string `json:"name,omitempty"`
	// Record is the type of record, one of DNSRecords. It defaults to SOA.
	Record string `json:"record,omitempty"`
	// TCP sends the query over TCP instead of UDP.
	TCP bool `json:"tcp,omitempty"`
	// Expect lists records that must all be in the answer: an address, a name with its final dot,
	// "10 mail.example." for MX, or the text for TXT. If it is empty, any record of the type passes.
	Expect []string `json:"expect,omitempty"`
}

var dnsRecords = map[string]dnsmessage.Type{
	"A":     dnsmessage.TypeA,
	"AAAA":  dnsmessage.TypeAAAA,
	"CNAME": dnsmessage.TypeCNAME,
	"MX":    dnsmessage.TypeMX,
	"NS":    dnsmessage.TypeNS,
	"PTR":   dnsmessage.TypePTR,
	"SOA":   dnsmessage.TypeSOA,
	"TXT":   dnsmessage.TypeTXT,
}

// DNSRecords returns the valid values of DNS.Record, sorted.
func DNSRecords() []string { return slices.Sorted(maps.Keys(dnsRecords)) }

// dnsQuery is the query of one check. The answer repeats its ID and its question.
type dnsQuery struct {
	id       uint16
	question dnsmessage.Question
	packed   []byte // the message to send
}

func (s DNS) checker() (Checker, error) {
	question, err := s.question()
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, _ time.Time, t Target) Result {
		id := uint16(rand.Uint32())
		packed, err := packQuery(id, question)
		if err != nil {
			return Result{Outcome: Inconclusive, Reason: ReasonCannot, Detail: err.Error()}
		}
		query := dnsQuery{id: id, question: question, packed: packed}
		if s.TCP {
			return s.queryTCP(ctx, t, query)
		}
		receive := func(conn net.Conn) Result {
			return s.receiveUDP(ctx, conn, t, query)
		}
		return overUDP(ctx, t, query.packed, receive)
	}, nil
}

// Query returns the query as a message with this ID.
func (s DNS) Query(id uint16) ([]byte, error) {
	question, err := s.question()
	if err != nil {
		return nil, err
	}
	return packQuery(id, question)
}

func packQuery(id uint16, question dnsmessage.Question) ([]byte, error) {
	query := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: id, RecursionDesired: true},
		Questions: []dnsmessage.Question{question},
	}
	return query.Pack()
}

func (s DNS) question() (dnsmessage.Question, error) {
	record, ok := dnsRecords[cmp.Or(s.Record, "SOA")]
	if !ok {
		return dnsmessage.Question{}, fmt.Errorf("record %q: unknown (allowed: %v)", s.Record, DNSRecords())
	}

	const longestName = 254 // with the final dot; 255 octets in a message (RFC 1035, section 2.3.4)
	text := strings.TrimSuffix(s.Name, ".") + "."
	errName := fmt.Errorf("name %q: not a domain name", shorten(s.Name))
	name, err := dnsmessage.NewName(text)
	if err != nil || len(text) > longestName {
		return dnsmessage.Question{}, errName
	}

	question := dnsmessage.Question{Name: name, Type: record, Class: dnsmessage.ClassINET}
	// Packing refuses names that NewName accepts, such as one with an empty label.
	if _, err := packQuery(0, question); err != nil {
		return dnsmessage.Question{}, errName
	}
	return question, nil
}

// strayLimit is the number of unrelated datagrams after which the check fails.
const strayLimit = 16

func (s DNS) receiveUDP(ctx context.Context, conn net.Conn, t Target, query dnsQuery) Result {
	reply := make([]byte, datagramLimit)
	for range strayLimit {
		n, err := conn.Read(reply)
		if err != nil {
			return datagramResult(err)
		}
		if isTruncated(reply[:n], query.id) {
			return s.afterTruncation(ctx, t, query)
		}
		// A late answer to an earlier check cannot arrive here, because that socket is closed. But other
		// hosts can send forged answers.
		if r, isAnswer := s.judge(reply[:n], query); isAnswer {
			return r
		}
	}
	return failure(ReasonMalformed, "only answers to other questions")
}

// isTruncated reports whether a message was cut to fit into a datagram.
func isTruncated(message []byte, id uint16) bool {
	var p dnsmessage.Parser
	header, err := p.Start(message)
	return err == nil && respondsTo(header, id) && header.Truncated
}

func respondsTo(header dnsmessage.Header, id uint16) bool { return header.Response && header.ID == id }

// afterTruncation repeats the query over TCP (RFC 2181, section 9). A server that does not listen on TCP passes with a
// warning, because it has answered, and a long answer does not make it unhealthy.
func (s DNS) afterTruncation(ctx context.Context, t Target, query dnsQuery) Result {
	r := s.queryTCP(ctx, t, query)
	switch r.Reason {
	case ReasonAnswered, ReasonUnexpected, ReasonMalformed:
		return r
	}
	detail := fmt.Sprintf("the answer is too long for UDP, and the query over TCP failed: %s", r.Reason)
	return Result{Outcome: Pass, Reason: ReasonAnswered, Warning: true, Detail: detail}
}

func (s DNS) queryTCP(ctx context.Context, t Target, query dnsQuery) Result {
	conn, err := dial(ctx, t)
	if err != nil {
		return dialResult(err)
	}
	closeConn := closeWith(ctx, conn)
	defer closeConn()

	const awaited = "the answer"
	// RFC 1035, section 4.2.2: two bytes of length go before each message.
	framed := binary.BigEndian.AppendUint16(nil, uint16(len(query.packed)))
	framed = append(framed, query.packed...)
	if _, err := conn.Write(framed); err != nil {
		return exchangeResult(err, awaited)
	}

	var length [2]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return exchangeResult(err, awaited)
	}
	reply := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err := io.ReadFull(conn, reply); err != nil {
		return exchangeResult(err, awaited)
	}
	if r, isAnswer := s.judge(reply, query); isAnswer {
		return r
	}
	return failure(ReasonMalformed, "the answer to another question")
}

// judge compares a message with the expected records. The result isAnswer is false if the message does not answer the
// question.
func (s DNS) judge(message []byte, query dnsQuery) (r Result, isAnswer bool) {
	code, records, err := parseDNS(message, query)
	switch {
	case errors.Is(err, errStray):
		return Result{}, false
	case err != nil:
		return failure(ReasonMalformed, shorten(err.Error())), true
	case code != dnsmessage.RCodeSuccess:
		return failure(ReasonUnexpected, "the server returned "+rcodeName(code)), true
	case len(records) == 0:
		return failure(ReasonUnexpected, "no such record"), true
	}
	for _, expected := range s.Expect {
		isExpected := func(got string) bool { return strings.EqualFold(got, expected) }
		if !slices.ContainsFunc(records, isExpected) {
			detail := expected + " is not among " + strings.Join(records, ", ")
			return failure(ReasonUnexpected, shorten(detail)), true
		}
	}
	return Result{Outcome: Pass, Reason: ReasonAnswered}, true
}

// rcodeName returns the name of a response code, as RFC 1035 and dig write it.
func rcodeName(code dnsmessage.RCode) string {
	names := []string{"NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"}
	if int(code) < len(names) {
		return names[code]
	}
	return fmt.Sprintf("code %d", code)
}

// errStray is the error if a message does not answer the question.
var errStray = errors.New("not an answer to this question")

// parseDNS returns the response code, and the records of the requested type.
func parseDNS(message []byte, query dnsQuery) (code dnsmessage.RCode, records []string, err error) {
	var p dnsmessage.Parser
	header, err := p.Start(message)
	if err != nil || !respondsTo(header, query.id) {
		return 0, nil, errStray
	}
	questions, err := p.AllQuestions()
	if err != nil {
		return 0, nil, fmt.Errorf("reading the question: %w", err)
	}
	// A server that refuses the query may omit the question.
	if len(questions) > 0 {
		first := questions[0]
		sameName := strings.EqualFold(first.Name.String(), query.question.Name.String())
		if first.Type != query.question.Type || !sameName {
			return 0, nil, errStray
		}
	}

	records, err = readAnswers(&p, query.question.Type)
	if err != nil {
		return 0, nil, fmt.Errorf("reading the answer: %w", err)
	}
	return header.RCode, records, nil
}

// readAnswers reads the answer section, and returns its records of one type.
func readAnswers(p *dnsmessage.Parser, wanted dnsmessage.Type) ([]string, error) {
	var records []string
	for {
		header, err := p.AnswerHeader()
		if errors.Is(err, dnsmessage.ErrSectionDone) { // there are no more records
			return records, nil
		}
		if err != nil {
			return nil, err
		}
		if header.Type != wanted {
			if err := p.SkipAnswer(); err != nil {
				return nil, err
			}
			continue
		}
		answer, err := p.Answer()
		if err != nil {
			return nil, err
		}
		records = append(records, recordText(answer.Body))
	}
}

// recordText returns a record as it is written in DNS.Expect.
func recordText(body dnsmessage.ResourceBody) string {
	switch b := body.(type) {
	case *dnsmessage.AResource:
		return netip.AddrFrom4(b.A).String()
	case *dnsmessage.AAAAResource:
		return netip.AddrFrom16(b.AAAA).String()
	case *dnsmessage.CNAMEResource:
		return b.CNAME.String()
	case *dnsmessage.MXResource:
		return fmt.Sprintf("%d %s", b.Pref, b.MX)
	case *dnsmessage.NSResource:
		return b.NS.String()
	case *dnsmessage.PTRResource:
		return b.PTR.String()
	case *dnsmessage.SOAResource:
		return b.NS.String()
	case *dnsmessage.TXTResource:
		return strings.Join(b.TXT, "")
	}
	return ""
}

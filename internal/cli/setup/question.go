package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// A question is a check that needs an answer from the server itself. A port check doesn't, so it passes while a server
// hangs, and while the container behind docker-proxy is dead.
type question struct {
	protocol string // for people
	kind     string // the check's type
	spec     healthcheck.Spec
	options  string // spec in TOML
	timing   string // for a tracker
}

const (
	headOptions = `method = "HEAD", expect = { status = ["100-599"] }`
	everySecond = `every = "1s"`
	shortWait   = `timeout = "500ms"`
)

// homePage asks a server for its home page. We only choose it if the server doesn't call it a bad request, as one that
// expects TLS or a site's name does, because tools like fail2ban would then ban the director.
var homePage = healthcheck.HTTP{Method: "HEAD", Path: "/", Expect: healthcheck.HTTPExpect{
	Status: []healthcheck.StatusRange{{Low: 100, High: 399}, {Low: 401, High: 599}},
}}

// rootQuery asks for the root's SOA record without recursion, which every DNS server answers or refuses immediately.
const rootQuery = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x06\x00\x01"

// anyCertificate fits a request without a site's name, which often gets a placeholder certificate.
var anyCertificate = healthcheck.TLS{SkipVerify: true, MinVersion: "1.2"}

var (
	overHTTP  = &question{"HTTP", "http", homePage, headOptions, everySecond}
	overHTTPS = &question{
		"HTTPS", "https", healthcheck.HTTPS{HTTP: homePage, TLS: anyCertificate},
		`skip_verify = true, expiry_warning = "0s", ` + headOptions, everySecond,
	}
	// A mail server logs every connection, and its clients are patient.
	overSMTP = &question{"SMTP", "smtp", healthcheck.SMTP{}, "", `every = "5s", timeout = "5s"`}
	// A resolver knows localhost without asking another server.
	overDNS = &question{
		"DNS", "dns", healthcheck.DNS{Name: "localhost.", Record: "A"}, `name = "localhost", record = "A"`, everySecond,
	}
	// An authoritative server refuses names outside its zones, which fails a dns check, so accept any reply.
	overAnyDNS = &question{
		"DNS", "udp", healthcheck.UDP{Send: []byte(rootQuery)}, fmt.Sprintf(`send_hex = "%x"`, rootQuery), everySecond,
	}
	// Without knowing the protocol, all that we can detect is a closed port.
	overUDP = &question{
		"UDP", "udp", healthcheck.UDP{SilencePasses: true}, `silence_passes = true`, everySecond + ", " + shortWait,
	}
)

const (
	sshPort        = 22
	smtpPort       = 25
	dnsPort        = 53
	submissionPort = 587
)

// mayBeHTTP reports whether it's worth sending an HTTP request to a port.
func mayBeHTTP(port uint16) bool {
	others := append(config.DatabasePorts(), config.FTPPort, sshPort, smtpPort, dnsPort, submissionPort)
	return !slices.Contains(others, port)
}

// httpPorts returns the TCP ports in the order in which they're likely to speak HTTP.
func (p *Plan) httpPorts() []uint16 {
	rank := func(port uint16) int {
		return slices.Index([]bool{port == httpPort, port == httpsPort, mayBeHTTP(port), true}, true)
	}
	return slices.SortedStableFunc(slices.Values(p.Ports), func(a, b uint16) int { return cmp.Compare(rank(a), rank(b)) })
}

// likelyFirst returns the plain and the TLS form of a request, starting with the one that's usual on a port.
func likelyFirst(port uint16, plain, secure *question) []*question {
	if port == httpsPort {
		return []*question{secure, plain}
	}
	return []*question{plain, secure}
}

// label returns the word that tells a question's tracker from the check of the same port.
func (q *question) label() string {
	if q == overAnyDNS {
		return overDNS.kind
	}
	return q.kind
}

// settings returns the check's settings. With port 0, it checks each real server's own port.
func (q *question) settings(port uint16) []string {
	check := []string{fmt.Sprintf("type = %q", q.kind)}
	if port != 0 {
		check = append(check, fmt.Sprintf("port = %d", port))
	}
	if q.options != "" {
		check = append(check, q.options)
	}
	return check
}

// maxAsked limits how many real servers haldir init waits for.
const maxAsked = 3

// try puts a question to the first few real servers, or to this host if there are none. It returns nil if one passes.
func (p *Plan) try(h Host, q *question, port uint16) (failure error) {
	servers := []netip.AddrPort{netip.AddrPortFrom(p.loopback(), 0)}
	if p.balances() {
		servers = p.Real[:min(len(p.Real), maxAsked)]
	}
	for _, server := range servers {
		at := netip.AddrPortFrom(server.Addr(), cmp.Or(server.Port(), port))
		err := h.ask(q, at)
		if err == nil {
			return nil
		}
		failure = cmp.Or(failure, fmt.Errorf("%s: %w", at, err))
	}
	return failure
}

// chooseQuestion gives a port the first of the questions that its server answers, if any.
func (p *Plan) chooseQuestion(h Host, port uint16, questions ...*question) {
	if q, found := slicesx.Find(questions, func(q *question) bool { return p.try(h, q, port) == nil }); found {
		p.questions[port] = q
	}
}

// chooseRequest finds the port and the protocol for --http. If there's a web port, no other port gets the request.
func (p *Plan) chooseRequest(h Host) error {
	if len(p.Ports) == 0 {
		return errors.New("--http needs a port that speaks HTTP: add one, as in --port 80")
	}
	const timing = `every = "300ms", timeout = "1s"`
	get := healthcheck.HTTP{Method: "GET", Path: p.HTTP, Expect: healthcheck.HTTPExpect{
		Status: []healthcheck.StatusRange{{Low: 200, High: 299}},
	}}
	what, path := "a request for "+p.HTTP, "path = "+strconv.Quote(p.HTTP)
	plain := &question{what, "http", get, path, timing}
	overTLS := healthcheck.HTTPS{HTTP: get, TLS: anyCertificate} // it's for the site's name, which we don't know
	secure := &question{what, "https", overTLS, "skip_verify = true, " + path, timing}

	ports := p.httpPorts()
	p.requestPort = ports[0]
	p.questions[ports[0]] = likelyFirst(ports[0], plain, secure)[0]
	var failure error
	for i, port := range ports {
		if i > 0 && (!mayBeHTTP(port) || isWebPort(port) != isWebPort(ports[0])) {
			break
		}
		for _, q := range likelyFirst(port, plain, secure) {
			err := p.try(h, q, port)
			if err == nil {
				p.requestPort, p.questions = port, map[uint16]*question{port: q}
				return nil
			}
			failure = cmp.Or(failure, err)
		}
	}
	if p.balances() { // on this host, the trial of the tracker says so
		p.problems = append(p.problems, fmt.Sprintf("the request for %s fails on the real servers, such as %v%s",
			p.HTTP, failure, phrase.Remedy("start them and let this host reach them, or correct check in the config")))
	}
	return nil
}

// chooseQuestions picks a question for each server on this host that isn't a proxy and answers one.
func (p *Plan) chooseQuestions(h Host) {
	for _, port := range p.Ports {
		program, listens := p.Programs[port]
		switch {
		case !listens || port == p.requestPort || slices.Contains(p.ProxyPorts, port):
		case port == dnsPort:
			p.chooseQuestion(h, port, overDNS, overAnyDNS)
		case port == smtpPort || port == submissionPort:
			if p.questions[smtpPort] == nil && p.questions[submissionPort] == nil { // it's the same mail server
				p.chooseQuestion(h, port, overSMTP)
			}
		case isPublished(facts.Server{Program: program}) && mayBeHTTP(port):
			p.chooseQuestion(h, port, overHTTP, overHTTPS)
		}
	}
}

// chooseRealQuestion picks an HTTP question for the real servers, if one of them answers it.
func (p *Plan) chooseRealQuestion(h Host) {
	if ports := p.httpPorts(); len(ports) > 0 && mayBeHTTP(ports[0]) {
		p.chooseQuestion(h, ports[0], likelyFirst(ports[0], overHTTP, overHTTPS)...)
	}
}

// udpQuestion returns the check for a UDP port.
func udpQuestion(port uint16) *question {
	if port == dnsPort {
		return overAnyDNS
	}
	return overUDP
}

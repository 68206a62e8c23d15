package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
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

// invalidRequest is a request that proxies reject themselves, so it neither loads nor waits for a backend. HAProxy,
// Envoy and Varnish reject the method, which is reserved for HTTP/2, and nginx rejects the host.
var invalidRequest = healthcheck.HTTP{
	Method: "PRI",
	Path:   "/",
	Host:   ".",
	Expect: healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}},
}

const (
	anyStatus             = `expect = { status = ["100-599"] }`
	invalidRequestOptions = `method = "PRI", host = ".", ` + anyStatus
	anyCertificateOptions = `skip_verify = true, expiry_warning = "0s", `
	everySecond           = `every = "1s"`
)

// rootQuery asks for the root's SOA record without recursion, which every DNS server answers or refuses immediately.
const rootQuery = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x06\x00\x01"

// anyCertificate fits a request without a site's name, which often gets a placeholder certificate.
var anyCertificate = healthcheck.TLS{SkipVerify: true, MinVersion: "1.2"}

var (
	overHTTP  = &question{"HTTP", "http", invalidRequest, invalidRequestOptions, everySecond}
	overHTTPS = &question{
		"HTTPS", "https", healthcheck.HTTPS{HTTP: invalidRequest, TLS: anyCertificate},
		anyCertificateOptions + invalidRequestOptions, everySecond,
	}
	// A mail server logs every connection, and its clients are patient.
	overSMTP = &question{"SMTP", "smtp", healthcheck.SMTP{}, "", `every = "5s", timeout = "5s"`}
	// A resolver knows localhost without asking another server.
	overDNS = &question{
		"DNS", "dns", healthcheck.DNS{Name: "localhost.", Record: "A"}, `name = "localhost", record = "A"`, everySecond,
	}
	// An authoritative server refuses names outside its zones, which fails a dns check, so accept any reply.
	overUDP = &question{
		"DNS", "udp", healthcheck.UDP{Send: []byte(rootQuery)}, fmt.Sprintf(`send_hex = "%x"`, rootQuery), everySecond,
	}
)

const (
	smtpPort       = 25
	dnsPort        = 53
	submissionPort = 587
)

// questionsFor returns the questions that a server on a port might answer, the best one first.
func questionsFor(port uint16) []*question {
	switch port {
	case dnsPort:
		return []*question{overDNS, overUDP}
	case smtpPort, submissionPort:
		return []*question{overSMTP}
	case httpsPort:
		return []*question{overHTTPS, overHTTP}
	}
	return []*question{overHTTP, overHTTPS}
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

// reply is how a server responded to a question.
type reply int

const (
	noReply reply = iota
	// relayedReply came from another server, as with a proxy in TCP mode.
	relayedReply
	ownReply
)

// chooseQuestions picks a question for each server on this host that answers one. It needs only one per program, except
// that Docker's ports may belong to different containers.
func (p *Plan) chooseQuestions(h Host) {
	p.questions = make(map[uint16]*question)
	asked := make(map[string]bool)
	if port := p.httpPort(); port != 0 {
		asked[p.Programs[port]] = true
	}
	for _, port := range p.plainPortsFirst() {
		program, listens := p.Programs[port]
		at := netip.AddrPortFrom(p.loopback(), port)
		published := isPublished(facts.Server{Program: program, At: at})
		if !listens || port == p.httpPort() || (asked[program] && !published) {
			continue
		}
		// If a backend's answer counted, a slow backend would move the VIP. But a container is the server itself.
		q, found := slicesx.Find(questionsFor(port), func(q *question) bool {
			r := h.ask(q, at)
			return r == ownReply || (r == relayedReply && published)
		})
		if !found && published && isWebPort(port) { // the container may still be starting
			q, found = questionsFor(port)[0], true
		}
		if found {
			p.questions[port] = q
			asked[program] = true
		}
	}
}

// validRequest asks a real server for its home page. We only choose it if the server doesn't call it a bad request, as
// one that expects TLS or a site's name does, because tools like fail2ban would then ban the director.
var validRequest = healthcheck.HTTP{Method: "HEAD", Path: "/", Expect: healthcheck.HTTPExpect{
	Status: []healthcheck.StatusRange{{Low: 100, High: 399}, {Low: 401, High: 599}},
}}

// chooseRealQuestion picks an HTTP question for the real servers, if one of them answers it.
func (p *Plan) chooseRealQuestion(h Host) {
	const options = `method = "HEAD", ` + anyStatus
	port := p.plainPortsFirst()[0]
	questions := []*question{
		{"HTTP", "http", validRequest, options, ""},
		{"HTTPS", "https", healthcheck.HTTPS{HTTP: validRequest, TLS: anyCertificate}, anyCertificateOptions + options, ""},
	}
	if port == httpsPort {
		slices.Reverse(questions)
	}
	if p.HTTP != "" || !slices.Contains(questionsFor(port), overHTTP) {
		return
	}
	for _, q := range questions {
		for _, server := range p.Real[:min(len(p.Real), maxAsked)] {
			if h.ask(q, netip.AddrPortFrom(server.Addr(), cmp.Or(server.Port(), port))) != noReply {
				p.questions = map[uint16]*question{port: q}
				return
			}
		}
	}
}

// maxAsked limits how many real servers haldir init waits for.
const maxAsked = 3

// plainPortsFirst returns the ports with 443 last, because a TLS handshake costs more than a request.
func (p *Plan) plainPortsFirst() []uint16 {
	ports := slicesx.Filter(p.Ports, func(port uint16) bool { return port != httpsPort })
	if len(ports) < len(p.Ports) {
		ports = append(ports, httpsPort)
	}
	return ports
}

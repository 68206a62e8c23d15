package keepalived

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// checkers are the keywords of the checks that are translated.
var checkers = []string{
	"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "MISC_CHECK", "PING_CHECK", "UDP_CHECK",
}

// splitByHost returns a checker for each host block of an SMTP_CHECK. No other checker can contain host blocks.
func splitByHost(c *statement) []*statement {
	if c.get("host") == nil {
		return []*statement{c}
	}
	return slicesx.Map(c.all("host"), func(h *statement) *statement {
		return &statement{
			Place: h.Place,
			name:  c.name,
			args:  c.args,
			block: slices.Concat(c.block, h.block),
		}
	})
}

// check translates one checker. Its settings can come from the checker c, the real server rs or the virtual server vs.
// Each url block becomes a separate check. The parameter port is the port of the real server, or "".
func (t *translator) check(c, rs, vs *statement, port string, svc *service) []*block {
	lookup := func(name string) *statement {
		return cmp.Or(c.get(name), rs.get(name), vs.get(name))
	}
	b := newBlock(c.Place, "[service.check]")
	retries := 1 // the default values of keepalived
	retryDelay := time.Second
	switch c.name {
	case "TCP_CHECK":
		b.text(c.Place, "type", "tcp")
	case "PING_CHECK":
		b.text(c.Place, "type", "ping")
	case "SMTP_CHECK":
		b.text(c.Place, "type", "smtp")
		b.copy("helo", c.get("helo_name"))
	case "HTTP_GET", "SSL_GET":
		retryDelay = 3 * time.Second
	case "DNS_CHECK":
		retries = 3
		retryDelay = 0 // no different interval after a failure
		b.text(c.Place, "type", "dns")
		t.notes.differs(c.Place, c.name, "in haldir, an answer without a record of the requested type is a failure")
		if n := c.get("name"); n != nil && n.arg(0) != "." {
			b.text(n.Place, "name", n.arg(0))
		}
		if k := c.get("type"); k != nil {
			b.text(k.Place, "record", strings.ToUpper(k.arg(0)))
		}
	case "UDP_CHECK":
		t.udp(c, b)
	case "MISC_CHECK":
		retries = 0
		if !t.misc(c, b) {
			return nil
		}
	}

	svc.setCheckPort(b, c, port)
	if connectIP := c.get("connect_ip"); connectIP != nil {
		address := bareAddress(connectIP.arg(0))
		if address != bareAddress(rs.arg(0)) {
			b.text(connectIP.Place, "address", address)
		}
	}

	t.checkSource(c, b)
	isHTTP11 := func(line *statement) bool { return line.arg(0) == "1.1" }
	markUsed(slicesx.Filter(c.named("http_protocol"), isHTTP11))

	everyLine, every := t.checkTime("delay_loop", time.Minute, c, rs, vs)
	every = t.clamp(everyLine, every, 100*time.Millisecond, time.Hour, time.Millisecond)
	if retryDelay == 0 {
		retryDelay = every
	}
	timeoutKeyword := "connect_timeout"
	defaultTimeout := 5 * time.Second
	if c.name == "MISC_CHECK" {
		timeoutKeyword = "misc_timeout"
		defaultTimeout = every
	}
	timeoutLine, timeout := t.checkTime(timeoutKeyword, defaultTimeout, c, rs, vs)
	timeout = t.clamp(timeoutLine, timeout, 10*time.Millisecond, time.Hour, time.Millisecond)
	fall := 1 + t.retries(c, rs, vs, retries)

	b.duration(c.Place, "every", every)
	isHTTP := strings.HasSuffix(c.name, "_GET")
	everyDown := every
	if isHTTP { // keepalived checks a failed web server at the longer of the two intervals, even with retry 0
		_, delay := t.checkTime("delay_before_retry", retryDelay, c, rs, vs)
		everyDown = max(every, min(delay.Round(time.Millisecond), time.Hour))
	}
	b.duration(c.Place, "every_down", everyDown)
	if fall > 1 {
		retryLine, retryDelay := t.checkTime("delay_before_retry", retryDelay, c, rs, vs)
		retryDelay = t.clamp(retryLine, retryDelay, 100*time.Millisecond, time.Hour, time.Millisecond)
		b.duration(c.Place, "every_doubt", retryDelay)
	}
	b.duration(c.Place, "timeout", timeout)
	b.number(c.Place, "fall", fall)
	b.number(c.Place, "rise", 1)
	b.set(c.Place, "flap_damping", "false") // or rise would grow for a server that fails repeatedly
	if !isHTTP {
		return []*block{b}
	}

	urls := c.all("url")
	if len(urls) == 0 {
		urls = []*statement{{Place: c.Place, name: "url"}}
	}
	return slicesx.Map(urls, func(u *statement) *block {
		one := newBlock(u.Place, b.head)
		t.httpCheck(c, u, lookup("virtualhost"), one)
		for _, it := range b.items {
			// A copy, because haldir might refuse the key in only one of the checks.
			one.items = append(one.items, new(*it))
		}
		return one
	})
}

// retries returns how often the checker c repeats a failed check. Only the checker itself can set 0.
func (t *translator) retries(c, rs, vs *statement, fallback int) int {
	line, n := t.lastNumber(c.all("retry", "nb_get_retry"), anyCount)
	for _, outer := range []*statement{rs, vs} {
		if line == nil {
			line, n = t.lastNumber(outer.all("retry"), positiveCount)
		}
	}
	const most = 99
	switch {
	case line == nil:
		return fallback
	case n > most:
		t.notes.differs(line.Place, line.text(), "became %d", most)
	}
	return int(min(n, most))
}

// setCheckPort adds the key port to b, the translation of the checker c, unless the default is right. The parameter
// port is the port of the real server, or "".
func (svc *service) setCheckPort(b *block, c *statement, port string) {
	switch {
	case c.name == "PING_CHECK": // needs no port
	case c.name != "MISC_CHECK": // connects to a port
		defaultPort := svc.port // the port of a real server matters only with NAT
		if svc.forward == forwarding.NAT && port != "" {
			defaultPort = port
		}
		at, want := c, port
		if p := c.get("connect_port"); p != nil {
			at = p
			want = p.arg(0)
		}
		if want != "" && want != defaultPort {
			b.set(at.Place, "port", want)
		}
	case svc.byMark || svc.port == allPorts: // a MISC_CHECK of a service that has no single port
		it := b.set(c.Place, "port", cmp.Or(port, "1"))
		it.comment = "only for HALDIR_PORT"
	}
}

// httpCheck translates u, which is one url block of the HTTP_GET or SSL_GET c. The parameter host is the virtualhost
// that applies if u has none, or nil.
func (t *translator) httpCheck(c, u, host *statement, b *block) {
	types := map[string]string{"HTTP_GET": "http", "SSL_GET": "https"}
	b.text(c.Place, "type", types[c.name])
	b.copy("path", u.get("path"))
	b.copy("host", cmp.Or(u.get("virtualhost"), host))

	var expect []string
	if s := u.get("status_code"); s != nil {
		var codes []string
		for _, code := range s.args {
			if strings.Contains(code, "-") {
				code = quote(code)
			} else if _, err := strconv.Atoi(code); err != nil {
				t.notes.todo(s.Place, s.text(), "contains something else than HTTP statuses")
				continue
			}
			codes = append(codes, code)
		}
		if len(codes) > 0 {
			expect = append(expect, "status = ["+strings.Join(codes, ", ")+"]")
		}
	}
	if r := u.get("regex"); r != nil {
		flags := t.regexpFlags(u.get("regex_options"))
		pattern := flags + r.arg(0)
		_, err := regexp.Compile(pattern)
		if err != nil || u.get("regex_no_match") != nil {
			t.notes.todo(r.Place, r.name, noRegexp)
		} else {
			expect = append(expect, "body_regexp = "+quote(pattern))
		}
	}
	if len(expect) > 0 {
		b.set(u.Place, "expect", "{ "+strings.Join(expect, ", ")+" }")
	}

	if c.name == "SSL_GET" {
		it := b.set(c.Place, "skip_verify", "true")
		it.comment = "keepalived accepts any certificate"
		b.copy("sni", c.get("sni_name"))
	}
}

// regexpFlags converts the options of a regular expression to a prefix such as (?i).
func (t *translator) regexpFlags(s *statement) string {
	if s == nil {
		return ""
	}
	letters := map[string]string{"caseless": "i", "dotall": "s", "multiline": "m", "ungreedy": "U"}
	flags := ""
	for _, word := range s.args {
		flag := letters[word]
		if flag == "" {
			t.notes.todo(s.Place, word, "regular expressions of Go do not have this option")
		}
		flags += flag
	}
	if flags == "" {
		return ""
	}
	return "(?" + flags + ")"
}

// udp translates a datagram and its reply.
func (t *translator) udp(c *statement, b *block) {
	b.text(c.Place, "type", "udp")
	if p := c.get("payload"); p != nil {
		b.text(p.Place, "send_hex", strings.Join(p.args, " "))
	}
	reply := c.get("require_reply")
	if reply == nil {
		b.set(c.Place, "silence_passes", "true")
		return
	}
	text := strings.Join(reply.args, " ")
	switch {
	case strings.ContainsAny(text, "xX"):
		t.notes.todo(reply.Place, text, "expect_hex has no wildcards, so any reply passes")
	case text != "":
		b.text(reply.Place, "expect_hex", text)
	}
}

// misc translates a MISC_CHECK, which runs a program. It returns false if keepalived ignores the check.
func (t *translator) misc(c *statement, b *block) bool {
	line := c.get("misc_path")
	words := t.commandOf(line)
	if len(words) == 0 {
		t.notes.todo(c.Place, c.name, "has no misc_path, so keepalived ignores it")
		return false
	}
	user := t.user(c.get("user"), 0)
	words = t.runnable(line, words, user)
	if words == nil {
		return false
	}
	if hasStop(words, t.read(words[0])) {
		t.notes.urgent(line.Place, path.Base(words[0]),
			"stops keepalived, which no longer moves the addresses: replace that command with `exit 1`, "+
				`and track the service with { service = "NAME", below = "quorum" }`)
	}
	b.text(line.Place, "type", "exec")
	b.set(line.Place, "command", quoteList(words))
	b.text(line.Place, "user", user)
	if d := c.get("misc_dynamic"); d.isOn() {
		b.set(d.Place, "exit_weight", "true")
	}
	return true
}

// shareChecks moves the checks that most real servers share into the service. The other real servers keep
// their own.
func (svc *service) shareChecks() {
	var shared []*block
	if common := svc.commonChecks(); common != nil {
		cannotOverride := func(r *real) bool { return !canOverride(r.checks, common) }
		if !slices.ContainsFunc(svc.real, cannotOverride) {
			shared = common
		}
	}
	svc.addOwnChecks(shared)
	for _, c := range shared {
		if len(shared) > 1 {
			c.head = "[[service.check]]"
		}
		svc.tables = append(svc.tables, c)
	}
}

// commonChecks returns the checks that most real servers have, or nil. Checks that name an address do not count.
func (svc *service) commonChecks() (common []*block) {
	count := map[string]int{}
	for _, r := range svc.real {
		text := rendered(r.checks)
		count[text]++
		host, _, _ := strings.Cut(r.value("address"), ":")
		host = strings.Trim(host, `"`)
		namesAddress := strings.Contains(text, "\naddress = ") || strings.Contains(text, host)
		if len(r.checks) == 0 || namesAddress {
			continue
		}
		mostFrequent := common == nil || count[text] > count[rendered(common)]
		if mostFrequent {
			common = r.checks
		}
	}
	return common
}

// rendered returns the text of checks, which is the same for equal checks.
func rendered(checks []*block) string {
	w := &document{origins: map[int]lineOrigin{}}
	for _, c := range checks {
		w.topLevel(c)
	}
	return w.String()
}

// canOverride reports whether a real server can keep exactly its own checks if its service gets the shared ones. If
// both have a single check of the same type, the real server's check inherits every key that it does not set itself.
func canOverride(own, shared []*block) bool {
	if !sameSingleType(own, shared) {
		return len(own) > 0
	}
	wouldInherit := func(it *item) bool { return own[0].item(it.key) == nil }
	return !slices.ContainsFunc(shared[0].items, wouldInherit)
}

// sameSingleType reports whether each list contains a single check, and both checks have the same type.
func sameSingleType(own, shared []*block) bool {
	return len(own) == 1 && len(shared) == 1 && own[0].value("type") == shared[0].value("type")
}

// addOwnChecks adds the checks of each real server that differ from the shared ones.
func (svc *service) addOwnChecks(shared []*block) {
	for _, r := range svc.real {
		if rendered(r.checks) == rendered(shared) {
			continue
		}
		inherited := func(it *item) bool {
			return sameSingleType(r.checks, shared) && shared[0].value(it.key) == it.value()
		}
		for _, c := range r.checks {
			own := newBlock(c.Place, "[service.real.check]")
			own.items = slices.DeleteFunc(slices.Clone(c.items), inherited)
			if len(r.checks) > 1 {
				own.head = "[[service.real.check]]"
			}
			r.tables = append(r.tables, own)
		}
	}
}

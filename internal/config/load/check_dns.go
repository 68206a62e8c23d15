package load

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// neverPasses ends the warnings about checks that no server can pass.
const neverPasses = ", so this check can never pass"

// warnQuestion warns of a question to which no server has an answer.
func (t *table) warnQuestion(spec healthcheck.DNS, name, record field[string]) {
	_, err := netip.ParseAddr(name.value)
	needsName := spec.Record != "SOA" && spec.Record != "NS" && spec.Record != "TXT"
	switch {
	case name.good && err == nil:
		t.found.warn(name.place, problem{
			message: "expected a domain name, not an address" + neverPasses,
			legal:   `the name to ask for; for PTR in reverse, as in "7.2.0.192.in-addr.arpa"`,
		})
	case !name.set && record.good && needsName:
		t.found.warn(record.place, problem{
			message: "without name the check asks for the root, which has no such record" + neverPasses,
			legal:   `set name too, as in name = "www.example.org"`,
		})
	}
}

var mailExchanger = lazyregexp.New(`^(0|[1-9][0-9]*) [^ ]+$`)

// whyNoRecordMatches returns why no record of a type can equal an expected value.
func whyNoRecordMatches(record, value string) problem {
	address, err := netip.ParseAddr(strings.TrimSuffix(value, "."))
	isAddress := err == nil
	fitting := "AAAA"
	if address.Is4() {
		fitting = "A"
	}
	holdsAddress := record == "A" || record == "AAAA"
	switch {
	case record == "TXT": // any text is possible
	case holdsAddress && !isAddress:
		return problem{
			message: fmt.Sprintf("a record of type %s contains an address, not a name%s", record, neverPasses),
			legal:   "an address; the name to ask for belongs in the key name",
		}
	case isAddress && record != fitting:
		return problem{
			message: fmt.Sprintf("a record of type %s cannot contain this address%s", record, neverPasses),
			legal:   fmt.Sprintf("record = %q", fitting),
		}
	case isAddress && !strings.EqualFold(value, address.String()):
		return problem{
			message:    "the answer is compared in its shortest form" + neverPasses,
			suggestion: strconv.Quote(address.String()),
		}
	case record == "MX" && !mailExchanger().MatchString(value):
		return problem{
			message: "a record of type MX begins with its preference" + neverPasses,
			legal:   `a number and a name, as in "10 mail.example.org."`,
		}
	}
	return problem{}
}

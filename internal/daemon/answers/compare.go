// Package answers finds out whether the nodes' proxies give the same answers. Each node requests a few pages from its
// own proxy ([Request]), at the same moments as the other nodes ([Schedule]), and reports the results in its status
// messages. [Compare] then says where one proxy does worse than another.
//
// The differences only reach the verdict and planned steps. They never affect an election or an automatic handover,
// because an overloaded backend would make the VIP bounce.
package answers

import (
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// Confirmations is how many rounds have to show a difference before it counts.
	Confirmations = 5
	// window selects the rounds that are compared. It has one to spare, so that a single failed request doesn't clear a
	// confirmed difference.
	window peermsg.History = 1<<(Confirmations+1) - 1
	// expiryWarning is how long before a certificate expires that counts as a difference.
	expiryWarning = 14 * day
	day           = 24 * time.Hour
)

// Report is what one node's proxy has answered. It's zero for a node that doesn't take part, or has gone silent.
type Report struct {
	peermsg.Rounds
	Answers []peermsg.Answer // never modified, only replaced
}

// ReportOf returns the report in a status message.
func ReportOf(p *peermsg.Peer) Report { return Report{p.Rounds, p.Answers} }

// answer returns the answer for a page, with its histories moved so that they end with the given round.
func (r Report) answer(page config.Page, round int64) peermsg.Answer {
	a, _ := slicesx.Find(r.Answers, func(a peermsg.Answer) bool { return a.Page == page.ID })
	ahead := uint64(r.Finished - round)
	a.Errors >>= ahead
	a.Fine >>= ahead
	a.Certificate.Seen >>= ahead
	return a
}

// Fault is a way in which one proxy does worse than another.
type Fault uint8

// The faults.
const (
	ServerError Fault = iota + 1 // it answers with a status of 500 or more
	Expired                      // its certificate has expired
	MissingName                  // its certificate lacks a name
	Expiring                     // its certificate expires within two weeks
)

// Difference is a fault that one proxy has on a page, and another doesn't.
type Difference struct {
	Fault         Fault
	Page          config.Page
	Worse, Better peermsg.Answer
	Name          string // for MissingName
	// Confirmed is set if enough rounds have shown the difference, and Current if the last one has.
	Confirmed, Current bool
}

// InDoubt reports whether more rounds are needed to tell if clients would fail because of the difference.
func (d Difference) InDoubt() bool { return d.Fault != Expiring && d.Confirmed != d.Current }

// MayBeRollout reports whether the difference may just be a new certificate that hasn't reached every node yet.
func (d Difference) MayBeRollout() bool {
	return (d.Fault == MissingName || d.Fault == Expiring) && d.Better.Certificate.Renewed
}

// Compare returns the ways in which the proxy behind the first report does worse than the other one. It only compares
// answers from the same rounds.
func Compare(now time.Time, pages []config.Page, one, other Report) (all []Difference) {
	round := min(one.Finished, other.Finished)
	if stale := max(one.Finished, other.Finished)-round > 1; stale {
		return nil
	}
	for _, page := range pages {
		worse, better := one.answer(page, round), other.answer(page, round)
		add := func(fault Fault, name string, rounds peermsg.History) {
			confirmed, current := bits.OnesCount8(uint8(rounds&window)) >= Confirmations, rounds&1 != 0
			if confirmed || current {
				all = append(all, Difference{fault, page, worse, better, name, confirmed, current})
			}
		}
		// One good answer shows that the proxy has recovered, or only fails some requests.
		if worse.Fine&(window>>1) == 0 {
			add(ServerError, "", worse.Errors&better.Fine)
		} else {
			add(ServerError, "", worse.Errors&better.Fine&1)
		}
		if fault, name := compareCertificates(now, page, worse.Certificate, better.Certificate); fault != 0 {
			add(fault, name, worse.Certificate.Seen&better.Certificate.Seen)
		}
	}
	return all
}

// compareCertificates returns the worst fault that only the first certificate has, or zero.
func compareCertificates(now time.Time, page config.Page, one, other peermsg.Certificate) (f Fault, name string) {
	left, otherLeft := one.Left(now), other.Left(now)
	if otherLeft < 0 {
		return 0, "" // clients can't do worse than that
	}
	if left < 0 {
		return Expired, ""
	}
	if other.FitsHost && !one.FitsHost {
		return MissingName, page.Host
	}
	names := other.Names.All()
	// Some servers generate a certificate with a random name if they have none.
	generated := one.SelfSigned && other.SelfSigned && !slices.ContainsFunc(names, one.Names.Has)
	if name, found := slicesx.Find(names, func(name string) bool { return lacks(one, name) }); found && !generated {
		return MissingName, name
	}
	// The extra day keeps two certificates that were issued at about the same time from differing.
	if left < expiryWarning && otherLeft > expiryWarning && otherLeft > left+day {
		return Expiring, ""
	}
	return 0, ""
}

// lacks reports whether a certificate is known not to be valid for a name.
func lacks(c peermsg.Certificate, name string) bool {
	_, parent, _ := strings.Cut(name, ".")
	if c.Names.Has(name) || c.Names.Has("*."+parent) {
		return false
	}
	names := c.Names.All()
	mayBeLeftOut := c.More && (len(names) == 0 || name > names[len(names)-1])
	return !mayBeLeftOut
}

// InDoubt reports whether more rounds are needed to tell if two proxies differ, in either direction.
func InDoubt(now time.Time, pages []config.Page, one, other Report) bool {
	return slices.ContainsFunc(bothWays(now, pages, one, other), Difference.InDoubt)
}

func bothWays(now time.Time, pages []config.Page, one, other Report) []Difference {
	return append(Compare(now, pages, one, other), Compare(now, pages, other, one)...)
}

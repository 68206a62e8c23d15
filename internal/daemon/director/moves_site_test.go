package director

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

const (
	requestEvery = 100 * time.Millisecond
	// promotionTakes is how long a cluster waits for its leader before it promotes the replica.
	promotionTakes = 8 * time.Second
	// An event is over once clients were served without a move for calmFor, or longestWatch after its last step.
	calmFor      = 18 * time.Second
	longestWatch = 45 * time.Second
)

// site is two machines and their clients, in fake time. The order of goroutines that wake at the same moment is random,
// so odd delays keep the timers of the machines, the clients and the operator apart.
type site struct {
	*testing.T
	setup      setup
	lan        *vrrptest.LAN
	wire       *wire
	segment    *applytest.Segment
	systemd    *fakeSystemd
	machines   [2]*machine
	log        *slog.Logger
	background sync.WaitGroup

	leader atomic.Pointer[machine] // of the database, with withLeader
	target atomic.Pointer[machine] // gets the requests, because it has announced the address last
	peak   atomic.Bool             // there are more requests than a server can answer in time

	mu        sync.Mutex
	outcome   outcome   // of the present event so far
	disturbed time.Time // the last move, or request without an answer
}

// startSite starts lvs1 and then lvs2, and returns when they serve. The site ends with the test.
func startSite(t *testing.T, settings setup, log *slog.Logger) *site {
	s := &site{T: t, setup: settings, lan: vrrptest.NewLAN(), wire: newWire(), systemd: newSystemd(), log: log}
	s.segment = &applytest.Segment{Tap: s.hearAnnouncement, QueryTakes: 1100 * time.Microsecond}
	s.lan.SetDelay(170 * time.Microsecond)
	s.lan.Tap(s.hearAdvert)
	s.wire.delay = 290 * time.Microsecond
	s.loseMessages(false)
	one, two := newMachine(s, "lvs1"), newMachine(s, "lvs2")
	one.other, two.other = two, one
	s.machines = [2]*machine{one, two}
	s.leader.Store(one)
	s.target.Store(one)

	t.Cleanup(s.background.Wait)
	for _, m := range s.machines {
		m.start()
		t.Cleanup(m.powerOff)
		settle(1337037 * time.Microsecond)
	}
	s.background.Go(func() { s.sendRequests(t.Context()) })
	settle(8 * time.Second)
	if !one.serves() || two.hasAddress() {
		t.Fatalf("after the start, %s holds the VIP; lvs1 serves: %v", s.holder(), one.serves())
	}
	return s
}

func (s *site) loseMessages(lose bool) { s.wire.setCut(lose || s.setup.has(withSilence)) }

func (s *site) hearAdvert(f vrrptest.Frame) {
	for _, m := range s.machines {
		if m.name == f.From {
			m.recordAdvert(f)
		}
	}
}

func (s *site) hearAnnouncement(from *applytest.Host, c arp.Claim) {
	other := s.target.Load().other
	if from != other.kernel || other.unplugged.Load() || c.Address != configtest.VIP.Prefix.Addr() {
		return
	}
	s.target.Store(other)
	worsened := other.other.couldServe() && !other.couldServe()
	locked(&s.mu, func() {
		s.outcome.worsened = s.outcome.worsened || worsened
		s.outcome.moves++
		s.disturbed = time.Now()
	})
}

// sendRequests plays the clients, and the manager of the database.
func (s *site) sendRequests(ctx context.Context) {
	leaderWorked := time.Now()
	for ; ctx.Err() == nil; time.Sleep(requestEvery) {
		if !s.target.Load().serves() {
			dropped := s.holder() == nobody
			locked(&s.mu, func() {
				s.outcome.dropped = s.outcome.dropped || dropped
				s.outcome.unserved += requestEvery
				s.disturbed = time.Now()
			})
		}
		switch leader := s.leader.Load(); {
		case leader.serverWorks():
			leaderWorked = time.Now()
		case time.Since(leaderWorked) > promotionTakes && leader.other.serverWorks():
			s.leader.Store(leader.other)
		}
	}
}

// watch runs the steps of an event, and returns its outcome once the pair has come to rest.
func (s *site) watch(steps func()) (o outcome) {
	settle(211013 * time.Microsecond)
	locked(&s.mu, func() { s.outcome = outcome{} })
	steps()
	began := time.Now()
	settle(calmFor)
	for !s.calm() && time.Since(began) < longestWatch {
		settle(time.Second)
	}
	locked(&s.mu, func() { o = s.outcome })
	target := s.target.Load()
	o.holder = s.holder()
	o.lasting = !target.serves()
	o.needless = o.lasting && (target.couldServe() || target.other.couldServe())
	if o.needless {
		status, err := target.node.director.backend.Status(s.Context())
		testenv.Must(s, err)
		o.advice = movingCommand.FindString(status.Pair.Remedy + strings.Join(status.Problems, "\n"))
		o.state = s.state()
	}
	return o
}

func (s *site) calm() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.disturbed) >= calmFor
}

const nobody = "nobody"

// holder reads from the kernels who has the address.
func (s *site) holder() string {
	holders := slicesx.Filter(s.machines[:], (*machine).hasAddress)
	switch len(holders) {
	case 0:
		return nobody
	case 1:
		return holders[0].name
	}
	return "BOTH"
}

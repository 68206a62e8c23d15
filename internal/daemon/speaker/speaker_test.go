package speaker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

var (
	own  = netip.MustParseAddr("192.0.2.1")
	peer = netip.MustParseAddr("192.0.2.2")
	vip  = netip.MustParseAddr("192.0.2.100")
)

func router(priority uint8) vrrp.RouterConfig {
	return vrrp.RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  priority,
		Interval:  time.Second,
		Preempt:   true,
		Addresses: []netip.Addr{vip},
	}
}

// rig is a speaker with fake time, and the director's end of its link.
type rig struct {
	oneProcessor atomic.Bool
	t            *testing.T
	lan          *vrrptest.LAN
	director     supervisor.Link
	orphaned     chan struct{}
	pulse        *supervisor.Pulse // nil without a supervisor
	stop         context.CancelFunc
	ended        chan error
	log          *journal

	mu      sync.Mutex
	adverts []byte // priorities of the speaker's adverts; guarded by mu
}

// journal is a log that can be read while it is written.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
	gate atomic.Pointer[chan struct{}] // if set, a write waits until it is closed
}

func (j *journal) Write(p []byte) (int, error) {
	if gate := j.gate.Load(); gate != nil {
		<-*gate
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

// take returns what was written since the last call.
func (j *journal) take() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	defer j.text.Reset()
	return j.text.String()
}

// withSpeaker runs a test with a speaker that has sent its hello.
func withSpeaker(t *testing.T, test func(r *rig)) {
	noPulse := func() *supervisor.Pulse { return nil }
	withSpeakerAndPulse(t, noPulse, test)
}

// withSpeakerAndPulse is like withSpeaker, with heartbeats. It calls pulse inside the bubble.
func withSpeakerAndPulse(t *testing.T, pulse func() *supervisor.Pulse, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		director, link := supervisor.Pipe()
		ctx, stop := context.WithCancel(context.Background())
		r := &rig{
			t:        t,
			lan:      vrrptest.NewLAN(),
			director: director,
			orphaned: make(chan struct{}),
			stop:     stop,
			ended:    make(chan error, 1),
			log:      new(journal),
			pulse:    pulse(),
		}
		r.lan.Tap(func(f vrrptest.Frame) {
			if f.From == "own" {
				r.mu.Lock()
				defer r.mu.Unlock()
				const priorityOffset = 2
				r.adverts = append(r.adverts, f.Message[priorityOffset])
			}
		})
		host := r.lan.Host("own", "eth0", own)
		log := slog.New(slog.NewTextHandler(r.log, nil))
		const booted = false
		go func() {
			r.ended <- Run(ctx, link, host, booted, r.orphaned, r.pulse, r.oneProcessor.Store, log)
		}()
		hello := receive[supervisor.Hello](r, supervisor.KindHello)
		if hello.PID != os.Getpid() {
			t.Errorf("the hello is of process %d, want %d", hello.PID, os.Getpid())
		}
		test(r)
		_ = director.Close()
		_ = link.Close()
		stop()
		<-r.ended
	})
}

func (r *rig) send(kind string, body any) {
	r.t.Helper()
	if err := r.director.Send(kind, "", body); err != nil {
		r.t.Fatal(err)
	}
	synctest.Wait()
}

// next receives a message, which must have this kind.
func (r *rig) next(kind string) supervisor.Message {
	r.t.Helper()
	m, ok := <-r.director.Receive()
	if !ok || m.Kind != kind {
		r.t.Fatalf("received %q (%v), want %q", m.Kind, ok, kind)
	}
	return m
}

// receive returns the body of the next message, which must have this kind.
func receive[T any](r *rig, kind string) T {
	r.t.Helper()
	m := r.next(kind)
	var v T
	if err := m.Decode(&v); err != nil {
		r.t.Fatal(err)
	}
	return v
}

func (r *rig) wantTransition(to vrrp.State, reason vrrp.Reason) {
	r.t.Helper()
	got := receive[vrrp.Transition](r, KindTransition)
	if got.Router != "edge" || got.To != to || got.Reason != reason {
		r.t.Fatalf("transition of %s to %v (%s), want edge to %v (%s)", got.Router, got.To, got.Reason, to, reason)
	}
	if !got.At.Equal(time.Now()) {
		r.t.Fatalf("transition at %v, want now", got.At)
	}
}

// becomeMaster configures a router and lets it become master.
func (r *rig) becomeMaster() {
	r.t.Helper()
	r.send(KindConfigure, Configure{Routers: []vrrp.RouterConfig{router(200)}})
	r.wantTransition(vrrp.Backup, vrrp.ReasonStart)
	r.wantTransition(vrrp.Master, vrrp.ReasonMasterDown)
	synctest.Wait()
}

// takePriorities returns the priorities of all adverts since the last call.
func (r *rig) takePriorities() []byte {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.adverts
	r.adverts = nil
	return all
}

// awaitEnd waits for the end of the speaker.
func (r *rig) awaitEnd() error {
	err := <-r.ended
	r.ended <- err // for the end of the test
	return err
}

// startBackup adds another speaker to the LAN, which takes over when this one resigns.
func (r *rig) startBackup() {
	host := r.lan.Host("peer", "eth0", peer)
	s := vrrp.NewSpeaker(host, func(vrrp.Transition) {}, slog.New(slog.DiscardHandler))
	s.Set([]vrrp.RouterConfig{router(100)}, nil)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(ctx)
	}()
	r.t.Cleanup(func() {
		cancel()
		<-done
	})
	synctest.Wait()
}

func TestHelloIsAnsweredWithTheState(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.send(supervisor.KindHello, supervisor.Hello{PID: 1})
		s := receive[State](r, KindState)
		if s.Configured || len(s.Routers) != 0 {
			t.Errorf("the state of a speaker without a configuration is %+v", s)
		}
		if !s.At.Equal(time.Now()) {
			t.Errorf("the state was read at %v, want now", s.At)
		}
		if !s.TakesPartners {
			t.Error("during a downgrade, a 0.13.0 director wouldn't describe the other nodes to this speaker")
		}
		r.becomeMaster()
		r.send(supervisor.KindHello, supervisor.Hello{PID: 2})
		s = receive[State](r, KindState)
		if !s.Configured || len(s.Routers) != 1 {
			r.t.Fatalf("the state is %+v, want one configured router", s)
		}
		edge := s.Routers[0]
		if edge.Name != "edge" || edge.State != vrrp.Master || edge.Source != own {
			t.Errorf("the state of a master is %+v", s)
		}
	})
}

func TestStatusRequestIsAnsweredUnderItsNumber(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.send(KindStatusRequest, StatusRequest{ID: 7})
		s := receive[State](r, KindStatus)
		if s.ID != 7 {
			t.Errorf("the answer has number %d, want 7", s.ID)
		}
	})
}

func TestNoAnswerReplacesAnother(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		const requests = 1000 // more than the link holds, so that the answers have to queue
		for id := range uint64(requests) {
			r.send(KindStatusRequest, StatusRequest{ID: id})
		}
		for id := range uint64(requests) {
			if got := receive[State](r, KindStatus).ID; got != id {
				r.t.Fatalf("the answer to request %d has the number %d", id, got)
			}
		}
	})
}

func TestConfiguredRouterRunsOnTheWire(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		began := time.Now()
		r.becomeMaster()
		took := time.Since(began)
		if want := vrrp.MasterDownInterval(200, time.Second); took != want {
			t.Errorf("master after %v, want %v", took, want)
		}
		time.Sleep(2500 * time.Millisecond)
		if got := r.takePriorities(); !slices.Equal(got, []byte{200, 200, 200}) {
			t.Errorf("adverts of priorities %v, want three of 200", got)
		}
	})
}

func TestSuccessorOfADeadSpeakerContinuesItsRoles(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.send(KindConfigure, Configure{
			Routers: []vrrp.RouterConfig{router(200)},
			Resume: map[string]vrrp.Resume{
				"edge": {State: vrrp.Master, Since: time.Now().Add(-time.Hour), Silent: time.Millisecond},
			},
		})
		r.wantTransition(vrrp.Master, vrrp.ReasonResumed)
		if got := r.takePriorities(); !slices.Equal(got, []byte{200}) {
			t.Errorf("adverts of priorities %v, want one of 200 at once", got)
		}
	})
}

func TestLinkStateMovesRouters(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.send(KindLink, Link{Interface: "eth0"})
		r.wantTransition(vrrp.Init, vrrp.ReasonLinkDown)
		r.send(KindLink, Link{Interface: "eth0", Up: true})
		r.wantTransition(vrrp.Backup, vrrp.ReasonLinkUp)
	})
}

func TestRouterOnAnInterfaceThatIsDownDoesNotStart(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.send(KindConfigure, Configure{Routers: []vrrp.RouterConfig{router(200)}, Down: []string{"eth0"}})
		time.Sleep(time.Minute)
		if got := r.takePriorities(); len(got) != 0 {
			t.Errorf("adverts of priorities %v on an interface that is down", got)
		}
		r.send(KindStatusRequest, StatusRequest{})
		s := receive[State](r, KindStatus)
		if s.Routers[0].State != vrrp.Init {
			t.Errorf("the router is %v, want init", s.Routers[0].State)
		}
	})
}

func TestShutdownIsAnsweredAfterTheHandOver(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.startBackup()
		r.takePriorities()
		r.send(KindShutdown, struct{}{})
		if got := r.takePriorities(); !slices.Equal(got, []byte{0}) {
			t.Errorf("adverts of priorities %v, want one of 0 at once", got)
		}
		r.wantTransition(vrrp.Leaving, vrrp.ReasonShutdown)
		r.send(KindStatusRequest, StatusRequest{}) // it still answers
		r.next(KindStatus)
		r.wantTransition(vrrp.Init, vrrp.ReasonSuccessor)
		r.next(KindStopped)
		select {
		case err := <-r.ended:
			t.Errorf("the speaker ended by itself: %v", err)
		default: // wait for the supervisor to end it
		}
	})
}

func TestShutdownWithoutRoutersIsAnsweredAtOnce(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		began := time.Now()
		r.send(KindShutdown, struct{}{})
		r.next(KindStopped)
		if took := time.Since(began); took != 0 {
			t.Errorf("answered after %v", took)
		}
	})
}

func TestEndOfTheContextHandsOver(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.takePriorities()
		began := time.Now()
		r.stop()
		if err := r.awaitEnd(); err != nil {
			t.Errorf("Run = %v", err)
		}
		if got := r.takePriorities(); !slices.Equal(got, []byte{0}) {
			t.Errorf("adverts of priorities %v, want one of 0", got)
		}
		took := time.Since(began)
		if want := vrrp.HandoverBound(time.Second); took != want {
			t.Errorf("without a successor it ended after %v, want %v", took, want)
		}
	})
}

func TestOrphanLeavesTheStopToTheDirector(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.takePriorities()
		close(r.orphaned)
		time.Sleep(orphanGrace - 100*time.Millisecond)
		if got := r.takePriorities(); len(got) != 4 || slices.Contains(got, 0) {
			t.Errorf("adverts of priorities %v within the grace, want the usual ones", got)
		}
		r.send(KindShutdown, struct{}{})
		r.wantTransition(vrrp.Leaving, vrrp.ReasonShutdown)
		r.wantTransition(vrrp.Init, vrrp.ReasonHandoverTimeout)
		r.next(KindStopped)
		if err := r.awaitEnd(); err != nil {
			t.Errorf("Run = %v", err)
		}
	})
}

func TestOrphanHandsOverItselfAfterTheGrace(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.startBackup()
		began := time.Now()
		close(r.orphaned)
		r.wantTransition(vrrp.Leaving, vrrp.ReasonShutdown)
		if took := time.Since(began); took != orphanGrace {
			t.Errorf("resigned after %v, want %v", took, orphanGrace)
		}
		r.wantTransition(vrrp.Init, vrrp.ReasonSuccessor)
		if err := r.awaitEnd(); err != nil {
			t.Errorf("Run = %v", err)
		}
	})
}

func TestSpeakerWithoutSupervisorAndDirectorHandsOverAtOnce(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		r.becomeMaster()
		r.takePriorities()
		_ = r.director.Close()
		synctest.Wait()
		if got := r.takePriorities(); !slices.Equal(got, []byte{0}) {
			t.Errorf("adverts of priorities %v, want one of 0 at once", got)
		}
		if err := r.awaitEnd(); !errors.Is(err, supervisor.ErrClosed) {
			t.Errorf("Run = %v, want %v", err, supervisor.ErrClosed)
		}
	})
}

func TestInvalidMessagesAreIgnored(t *testing.T) {
	tests := []struct {
		name, kind, body, log string
	}{
		{"unknown kind", "dance", `{}`, `unknown kind`},
		{"no kind", "", `{}`, `unknown kind`},
		{"configuration of another shape", KindConfigure, `"everything"`, "decoding"},
		{"router of another shape", KindConfigure, `{"routers":[{"vrid":"51"}]}`, "decoding"},
		{"VRID out of range", KindConfigure, `{"routers":[{"vrid":256}]}`, "decoding"},
		{"link of another shape", KindLink, `[]`, "decoding"},
		{"request of another shape", KindStatusRequest, `{"id":-1}`, "decoding"},
		{"change of an unused interface", KindLink, `{"interface":"eth7"}`, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withSpeaker(t, func(r *rig) {
				r.becomeMaster()
				r.takePriorities()
				r.log.take()
				r.send(test.kind, json.RawMessage(test.body))
				log := r.log.take()
				unexpected := test.log == "" && log != ""
				if unexpected || !strings.Contains(log, test.log) {
					t.Errorf("the log has %q, want %q", log, test.log)
				}
				time.Sleep(1500 * time.Millisecond)
				got := r.takePriorities()
				usual := slices.Equal(got, []byte{200}) || slices.Equal(got, []byte{200, 200})
				if !usual {
					t.Errorf("adverts of priorities %v, want the usual ones", got)
				}
			})
		})
	}
}

func TestInvalidRouterAffectsOnlyItself(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		bad := router(0)
		bad.Name = "bad"
		bad.VRID = 0
		r.send(KindConfigure, Configure{Routers: []vrrp.RouterConfig{router(200), bad}})
		r.wantTransition(vrrp.Backup, vrrp.ReasonStart)
		r.send(KindStatusRequest, StatusRequest{})
		s := receive[State](r, KindStatus)
		if len(s.Routers) != 2 || s.Routers[0].Name != "bad" {
			r.t.Fatalf("status %+v, want the invalid router and then the valid one", s.Routers)
		}
		invalid, valid := s.Routers[0], s.Routers[1]
		if invalid.Problem == "" || valid.Problem != "" {
			t.Errorf("status %+v, want a problem only for the invalid router", s.Routers)
		}
		if len(s.Links) != 1 || s.Links[0].Interface != "eth0" {
			t.Errorf("status %+v of the interfaces, want only eth0", s.Links)
		}
	})
}

// bubblePulse returns a Pulse that uses the fake time of a bubble.
func bubblePulse() *supervisor.Pulse {
	start := time.Now().Add(-time.Hour)
	return supervisor.NewPulse(func() time.Duration { return time.Since(start) })
}

// A working speaker never misses a heartbeat, not even during its final handover. It does not take over while its
// director hangs.
func TestSpeakerSendsHeartbeatsAndReadsThoseOfTheDirector(t *testing.T) {
	withSpeakerAndPulse(t, bubblePulse, func(r *rig) {
		p := r.pulse
		p.Beat(supervisor.Applier, time.Second)
		r.send(KindConfigure, Configure{Routers: []vrrp.RouterConfig{router(200)}})
		r.wantTransition(vrrp.Backup, vrrp.ReasonStart)
		for range 1000 {
			time.Sleep(10 * time.Millisecond)
			if late := p.Late(supervisor.Speaker); late > 0 {
				t.Fatalf("it owes a sign of life for %v", late)
			}
		}
		if sent := r.takePriorities(); len(sent) > 0 {
			t.Errorf("it took over, with priorities %v, though its director hangs", sent)
		}
		p.Beat(supervisor.Applier, time.Minute)
		time.Sleep(vrrp.MinInterval)
		if sent := r.takePriorities(); len(sent) != 1 {
			t.Errorf("its director is back, and it sent %v, want it to take over", sent)
		}
	})
}

func TestOnlySmallConfigurationIsLimitedToOneProcessor(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		for _, count := range []int{1, 50, 2} {
			var routers []vrrp.RouterConfig
			for i := range count {
				c := router(100)
				c.Name = fmt.Sprint("r", i)
				c.VRID = uint8(i + 1)
				routers = append(routers, c)
			}
			r.send(KindConfigure, Configure{Routers: routers})
			want := count < 50
			if got := r.oneProcessor.Load(); got != want {
				t.Errorf("%d routers: the limit is %v, want %v", count, got, want)
			}
		}
	})
}

// The director may send a configuration just before the speaker is replaced.
func TestConfigurationOfThePredecessorDoesNotEndTheRole(t *testing.T) {
	withSpeaker(t, func(r *rig) {
		routers := []vrrp.RouterConfig{router(200)}
		r.send(KindConfigure, Configure{For: os.Getpid() + 1, Routers: routers})
		master := vrrp.Resume{State: vrrp.Master, Silent: time.Millisecond, Replaced: true}
		r.send(KindConfigure, Configure{
			For:     os.Getpid(),
			Routers: routers,
			Resume:  map[string]vrrp.Resume{"edge": master},
		})
		r.wantTransition(vrrp.Master, vrrp.ReasonReplaced)
	})
}

func TestHeartbeatIsOverdueDuringASlowMessageAndNotAfterIt(t *testing.T) {
	withSpeakerAndPulse(t, bubblePulse, func(r *rig) {
		const overdue = 10 * time.Millisecond
		slow := make(chan struct{})
		r.log.gate.Store(&slow)
		r.send("a kind that is logged as unknown", nil)
		time.Sleep(slowestBeat*5/2 + overdue)
		if late := r.pulse.Late(supervisor.Speaker); late != overdue {
			t.Errorf("during the message, the heartbeat is %v late, want %v", late, overdue)
		}
		close(slow)
		synctest.Wait()
		if late := r.pulse.Late(supervisor.Speaker); late > 0 {
			t.Errorf("the speaker sleeps with a heartbeat that is %v late", late)
		}
	})
}

func TestDowntimeLastsUntilTheFirstAdvert(t *testing.T) {
	const start, waitForDirector = 5 * time.Millisecond, 300 * time.Millisecond
	bubbleBegins := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	variable, died, _ := strings.Cut(supervisor.DiedEnvironment(bubbleBegins.Add(-start)), "=")
	t.Setenv(variable, died)
	withSpeaker(t, func(r *rig) {
		time.Sleep(waitForDirector)
		r.send(KindConfigure, Configure{
			Routers: []vrrp.RouterConfig{router(200)},
			Resume:  map[string]vrrp.Resume{"edge": {State: vrrp.Master, Silent: start, Replaced: true}},
		})
		r.wantTransition(vrrp.Master, vrrp.ReasonReplaced)
		time.Sleep(time.Minute)
		r.send(KindHandover, Handover{Routers: []string{"edge"}})
		r.next(KindTransition) // a later one does not count
		r.send(KindStatusRequest, StatusRequest{})
		if got, want := receive[State](r, KindStatus).Down, start+waitForDirector; got != want {
			t.Errorf("down for %v, want %v", got, want)
		}
	})
}

package vrrp_test

import (
	"bytes"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// signed returns a router whose secret repeats the octet key.
func signed(priority uint8, mode vrrp.HMACMode, key byte) []vrrp.RouterConfig {
	cfg := config(priority)
	secret := bytes.Repeat([]byte{key}, 32)
	keys := []vrrp.HMACKey{{ID: 1, Secret: secret}}
	cfg.HMAC = &vrrp.HMAC{Mode: mode, Keys: keys}
	return []vrrp.RouterConfig{cfg}
}

// numbers stores sequence numbers by name for Speaker.Remember. They outlive their Speaker.
type numbers map[string]*atomic.Uint64

func (n numbers) place(name string) *atomic.Uint64 {
	if n[name] == nil {
		n[name] = new(atomic.Uint64)
	}
	return n[name]
}

// remembered returns numbers for times that differ from the clock.
func remembered(times map[string]time.Duration) numbers {
	n := numbers{}
	for name, ahead := range times {
		when := time.Now().Add(ahead)
		n.place(name).Store(numberAt(when))
	}
	return n
}

// ownNumberAhead returns the numbers of a node whose own last number is ahead of the clock.
func ownNumberAhead(by time.Duration) numbers {
	const own = ""
	return remembered(map[string]time.Duration{own: by})
}

// numberAt returns the sequence number for a time.
func numberAt(t time.Time) uint64 {
	seconds := uint32(t.Unix())
	return uint64(seconds) << 32
}

// A pair goes through all modes one node at a time, without a second master.
func TestHMACIsIntroducedWithoutAnInterruption(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		modes := []vrrp.HMACMode{
			vrrp.HMACReceive, vrrp.HMACPermissive, vrrp.HMACEnforce, vrrp.HMACPermissive, vrrp.HMACReceive,
		}
		for _, mode := range modes {
			b.Set(signed(100, mode, 1), nil)
			time.Sleep(5 * time.Second)
			a.Set(signed(200, mode, 1), nil)
			time.Sleep(5 * time.Second)
			got := b.status()
			if got.State != vrrp.Backup || got.Problem != "" {
				w.Errorf("%s: b is %v, problem %q", mode, got.State, got.Problem)
			}
			if got.HMAC != nil {
				w.Errorf("%s: the status of b has the key", mode)
			}
			if got.Heard == nil {
				w.Fatalf("%s: b has heard nothing", mode)
			}
			signed := mode != vrrp.HMACReceive
			heardKey := got.Heard.Key == 1
			if heardKey != signed {
				w.Errorf("%s: b has heard %+v, want key 1 if adverts are signed: %v", mode, got.Heard, signed)
			}
		}
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		got := b.status()
		stayedBackup := got.State == vrrp.Backup && got.Entered["master"] == 0
		if !stayedBackup || len(got.Dropped) != 0 {
			w.Errorf("b is %v, and was master %d times; dropped %v", got.State, got.Entered["master"], got.Dropped)
		}
	})
}

// Without the key, adverts take no role away. The status names their sender.
func TestWithoutTheKeyAdvertsHaveNoEffect(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		time.Sleep(5 * time.Second)
		tests := []struct {
			routers []vrrp.RouterConfig
			want    string
		}{
			{[]vrrp.RouterConfig{config(200)}, "not signed"},
			{signed(200, vrrp.HMACEnforce, 2), "wrong HMAC"},
		}
		for _, test := range tests {
			b.Set(test.routers, nil)
			time.Sleep(5 * time.Second)
			got := a.status()
			namesSender := strings.Contains(got.Problem, beta.String())
			namesReason := strings.Contains(got.Problem, test.want)
			if got.State != vrrp.Master || !namesSender || !namesReason {
				w.Errorf("a is %v, problem %q; want a master that names the sender: %s",
					got.State, got.Problem, test.want)
			}
		}
		a.Set(signed(100, vrrp.HMACPermissive, 1), nil)
		time.Sleep(5 * time.Second)
		got := a.status()
		if got.State != vrrp.Backup || !strings.Contains(got.Problem, "would be dropped") {
			w.Errorf("a is %v, problem %q; want a backup that announces what enforce will do", got.State, got.Problem)
		}
	})
}

func TestNodeThatSignsNamesAMasterThatDoesNot(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startPair()
		b.Set(signed(100, vrrp.HMACPermissive, 1), nil)
		time.Sleep(2 * time.Second)
		b.wantProblem(`the adverts of 198.51.100.1 would be dropped with hmac = "enforce": not signed`)
	})
}

func TestSignaturesDoNotConcernAnotherRouterOfTheNode(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		a.Remember(ownNumberAhead(time.Hour).place)
		plain := config(100)
		plain.Name, plain.VRID = "plain", 52
		b.Set(append(signed(100, vrrp.HMACEnforce, 1), plain), nil)
		plain.Priority = 255
		const rightKey, wrongKey = 1, 2
		for _, key := range []byte{rightKey, wrongKey} {
			a.Set(append(signed(255, vrrp.HMACEnforce, key), plain), nil)
			time.Sleep(2500 * time.Millisecond)
			all, _ := b.Status(w.Context())
			if got := all[1]; got.Problem != "" || got.Heard.Ahead != 0 || got.Heard.Key != 0 {
				w.Errorf("the router without HMAC has the problem %q, and has heard %+v", got.Problem, got.Heard)
			}
		}
	})
}

// Recorded adverts do not keep a dead master alive, not even after a restart of the backup.
func TestRecordedAdvertsAreDropped(t *testing.T) {
	inBubble(t, func(w *world) {
		var recorded []vrrptest.Frame
		a := w.startNode("a", alpha)
		w.lan.Tap(func(f vrrptest.Frame) {
			if f.Source == alpha {
				recorded = append(recorded, f)
			}
		})
		a.Set(signed(200, vrrp.HMACEnforce, 1), nil)
		memory := numbers{}
		b := w.startNode("b", beta)
		b.Remember(memory.place)
		b.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		time.Sleep(8 * time.Second)
		a.crash()
		b.crash()
		again := w.startNode("b2", netip.MustParseAddr("198.51.100.3"))
		again.Remember(memory.place)
		again.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		w.discardEvents()
		for range 10 {
			f := recorded[len(recorded)-1]
			w.lan.Inject(vrrp.Datagram{Source: f.Source, Destination: f.Destination, TTL: 255, Payload: f.Message})
			time.Sleep(500 * time.Millisecond)
		}
		got := again.status()
		if got.State != vrrp.Master || got.Dropped["repeated"] != 10 {
			w.Errorf("the backup is %v and has dropped %v", got.State, got.Dropped)
		}
	})
}

func TestDoubledAdvertIsNoMismatch(t *testing.T) {
	for _, mode := range []vrrp.HMACMode{vrrp.HMACReceive, vrrp.HMACPermissive} {
		inBubble(t, func(w *world) {
			var last vrrptest.Frame
			w.lan.Tap(func(f vrrptest.Frame) { last = f })
			w.lan.SetCopies(2)
			a, b := w.startNode("a", alpha), w.startNode("b", beta)
			a.Set(signed(200, vrrp.HMACPermissive, 1), nil)
			b.Set(signed(100, mode, 1), nil)
			time.Sleep(5 * time.Second)
			b.wantProblem("")

			// A copy that comes seconds later is a recording.
			a.crash()
			time.Sleep(2 * time.Second)
			w.lan.Inject(vrrp.Datagram{Source: alpha, Destination: vrrp.Group, TTL: 255, Payload: last.Message})
			synctest.Wait()
			b.wantProblem(`the adverts of 198.51.100.1 would be dropped with hmac = "enforce": repeated`)
		})
	}
}

// A sender can prove that it is alive only to a master that signs.
func TestMasterThatDoesNotSignAcceptsAnyClock(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		a.Remember(ownNumberAhead(2 * time.Hour).place)
		b.Remember(ownNumberAhead(time.Hour).place)
		a.Set(signed(100, vrrp.HMACReceive, 1), nil)
		time.Sleep(5 * time.Second)
		b.Set(signed(255, vrrp.HMACPermissive, 1), nil)
		synctest.Wait()
		a.wantProblem("")
	})
}

// A copy with a wrong checksum arrives before each advert. It has the same number, but does not make the advert a
// recording.
func TestDamagedCopyDoesNotReplaceAnAdvert(t *testing.T) {
	inBubble(t, func(w *world) {
		var last vrrptest.Frame
		w.lan.Tap(func(f vrrptest.Frame) { last = f })
		w.lan.SetLoss(func(string, string) bool { return true })
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.Set(signed(200, vrrp.HMACEnforce, 1), nil)
		time.Sleep(5 * time.Second)
		b.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		for range 10 {
			w.discardEvents()
			damaged := bytes.Clone(last.Message)
			const checksumLowOctet = 7
			damaged[checksumLowOctet]++
			for _, message := range [][]byte{damaged, last.Message} {
				d := vrrp.Datagram{
					Source:      last.Source,
					Destination: last.Destination,
					TTL:         255,
					Payload:     message,
				}
				w.lan.Inject(d)
			}
			time.Sleep(time.Second)
		}
		got := b.status()
		droppedAsDamaged := len(got.Dropped) == 1 && got.Dropped["checksum"] == 10
		if got.Entered["master"] != 0 || got.Received != 10 || !droppedAsDamaged {
			w.Errorf("b was master %d times, has received %d adverts and dropped %v; want 10 of each",
				got.Entered["master"], got.Received, got.Dropped)
		}
	})
}

// A master has never heard another router, which is down. Its recorded adverts do not end the mastership.
func TestRecordedAdvertsOfAnUnknownRouterDoNotEndAMaster(t *testing.T) {
	inBubble(t, func(w *world) {
		var recorded []vrrptest.Frame
		w.lan.Tap(func(f vrrptest.Frame) {
			if f.Source == alpha {
				recorded = append(recorded, f)
			}
		})
		a := w.startNode("a", alpha)
		a.Set(signed(200, vrrp.HMACEnforce, 1), nil)
		time.Sleep(20 * time.Second)
		a.crash()
		b := w.startNode("b", beta)
		b.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		time.Sleep(time.Hour)
		for _, f := range recorded {
			w.lan.Inject(vrrp.Datagram{Source: f.Source, Destination: f.Destination, TTL: 255, Payload: f.Message})
			time.Sleep(time.Second)
		}
		got := b.status()
		tookOverOnce := got.State == vrrp.Master && got.Entered["master"] == 1
		droppedAll := got.Dropped["repeated"] == uint64(len(recorded))
		if !tookOverOnce || !droppedAll || len(recorded) < 10 {
			w.Errorf("b is %v, was master %d times, and has dropped %v of %d recordings",
				got.State, got.Entered["master"], got.Dropped, len(recorded))
		}
	})
}

// Two masters that have never heard each other meet, and their clocks differ by a day. That delays the better one by
// no more than an advert.
func TestUnknownRouterIsHeardWhateverItsClock(t *testing.T) {
	const day = 24 * time.Hour
	tests := []struct{ a, b time.Duration }{
		{a: day, b: 2 * day},
		{a: 2 * day, b: day},
	}
	for _, clocks := range tests {
		inBubble(t, func(w *world) {
			a := w.startNode("a", alpha)
			b := w.startNode("b", beta)
			a.Remember(ownNumberAhead(clocks.a).place)
			b.Remember(ownNumberAhead(clocks.b).place)
			w.lan.Partition([]string{"a"}, []string{"b"})
			a.Set(signed(200, vrrp.HMACEnforce, 1), nil)
			b.Set(signed(100, vrrp.HMACEnforce, 1), nil)
			time.Sleep(10 * time.Second)
			w.lan.Heal()
			time.Sleep(2 * time.Second)
			ofA := a.status()
			ofB := b.status()
			settled := ofA.State == vrrp.Master && ofB.State == vrrp.Backup
			dropped := ofA.Dropped["repeated"] + ofB.Dropped["repeated"]
			if !settled || dropped > 1 {
				w.Errorf("%v ahead: a is %v and has dropped %v, b is %v and has dropped %v",
					clocks, ofA.State, ofA.Dropped, ofB.State, ofB.Dropped)
			}
		})
	}
}

// Neither a wrong clock nor its correction changes a role. Sequence numbers are times, so the numbers that a node
// remembers show what the clocks said before.
func TestClocksDoNotMatterToAPair(t *testing.T) {
	const (
		day       = 24 * time.Hour
		since1970 = 50 * 365 * day
	)
	type memory = map[string]time.Duration
	own := ""
	ofAlpha := "edge " + alpha.String()
	ofBeta := "edge " + beta.String()
	tests := []struct {
		what        string
		alpha, beta memory
		// alpha has lost its file and the time, so beta refuses its adverts until alpha has heard beta.
		lost bool
	}{
		{
			what: "new nodes",
			lost: false,
		},
		{
			what:  "the master was ahead",
			alpha: memory{own: day},
			beta:  memory{own: day, ofAlpha: day},
			lost:  false,
		},
		{
			what:  "the backup was ahead",
			alpha: memory{own: day, ofBeta: day},
			beta:  memory{own: day},
			lost:  false,
		},
		{
			what:  "the backup was ahead, and has lost its file",
			alpha: memory{own: day, ofBeta: day},
			lost:  false,
		},
		{
			what:  "the backup has booted in 1970",
			alpha: memory{own: since1970, ofBeta: since1970 - day},
			beta:  memory{own: since1970 - day, ofAlpha: since1970 - day},
			lost:  false,
		},
		{
			what:  "the backup has booted in 1970, and has lost its file",
			alpha: memory{own: since1970, ofBeta: since1970 - day},
			lost:  false,
		},
		{
			what:  "the backup has an old copy of its file",
			alpha: memory{own: since1970, ofBeta: since1970 - day},
			beta:  memory{own: since1970 - 3*day, ofAlpha: since1970 - 3*day},
			lost:  false,
		},
		{
			what: "the master has booted in 1970, and has lost its file",
			beta: memory{own: since1970, ofAlpha: since1970},
			lost: true,
		},
	}
	for _, test := range tests {
		inBubble(t, func(w *world) {
			a := w.startNode("a", alpha)
			b := w.startNode("b", beta)
			a.Remember(remembered(test.alpha).place)
			b.Remember(remembered(test.beta).place)
			a.Set(signed(100, vrrp.HMACEnforce, 1), nil)
			time.Sleep(5 * time.Second)
			type takeovers struct{ a, b uint64 }
			check := func(when string, priority uint8, want takeovers) {
				t.Helper()
				b.Set(signed(priority, vrrp.HMACEnforce, 1), nil)
				time.Sleep(10 * time.Second)
				ofA := a.status()
				ofB := b.status()
				wrongTakeovers := ofA.Entered["master"] != want.a || ofB.Entered["master"] != want.b
				wrongDropsOfB := len(ofB.Dropped) > 0 && !test.lost
				wrongDrops := len(ofA.Dropped) > 0 || wrongDropsOfB
				if wrongTakeovers || wrongDrops {
					w.Errorf("%s, %s: a was master %d times and dropped %v, b %d times and %v",
						test.what, when, ofA.Entered["master"], ofA.Dropped, ofB.Entered["master"], ofB.Dropped)
				}
			}
			if !test.lost {
				check("b is the backup", 50, takeovers{a: 1, b: 0})
			}
			check("b takes over", 200, takeovers{a: 1, b: 1})
			check("a takes over", 50, takeovers{a: 2, b: 1})
		})
	}
}

// keepalived uses only the time, so its numbers fall when its clock is corrected. It then accepts only the time from
// others.
func TestKeepalivedCorrectsItsClock(t *testing.T) {
	inBubble(t, func(w *world) {
		var recorded []vrrptest.Frame
		w.lan.Tap(func(f vrrptest.Frame) { recorded = append(recorded, f) })
		keepalived := ownNumberAhead(24 * time.Hour)
		memory := numbers{}
		clock := keepalived.place("")
		own := memory.place("")
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.Remember(keepalived.place)
		b.Remember(memory.place)
		a.Set(signed(200, vrrp.HMACEnforce, 1), nil)
		b.Set(signed(100, vrrp.HMACEnforce, 1), nil)
		time.Sleep(10 * time.Second)
		heard := b.status().Heard
		if heard == nil || heard.Ahead.Round(time.Minute) != 24*time.Hour {
			w.Errorf("b has heard %+v, want a clock that is a day ahead", heard)
		}
		clock.Store(numberAt(time.Now()))
		time.Sleep(10 * time.Second)
		heard = b.status().Heard
		if heard == nil || heard.Ahead.Abs() > time.Second {
			w.Errorf("b has heard %+v, want the same time", heard)
		}
		if got := b.status(); got.Entered["master"] != 0 || len(got.Dropped) != 0 {
			w.Errorf("b was master %d times, and has dropped %v", got.Entered["master"], got.Dropped)
		}
		highest := numberAt(time.Now().Add(time.Second))
		if next := own.Load(); next > highest {
			w.Errorf("b would sign its adverts with a time that keepalived does not accept: %x", next)
		}
		f := recorded[0] // from the time when the clock was wrong
		w.lan.Inject(vrrp.Datagram{Source: f.Source, Destination: f.Destination, TTL: 255, Payload: f.Message})
		time.Sleep(100 * time.Millisecond)
		if got := b.status().Dropped["repeated"]; got != 1 {
			w.Errorf("b has dropped %d recordings, want 1", got)
		}
	})
}

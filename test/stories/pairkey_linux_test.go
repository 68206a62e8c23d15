package stories

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// keyed is a pair whose directors have files of their own, as on two machines.
type keyed struct {
	*pair
	phases []string // the parts of the story
}

// TestOneKeyForThePair makes a key for a pair, uses it in every way, and finally installs the last release on
// one node. The client loses no request, except while no director is master because one was killed.
func TestOneKeyForThePair(t *testing.T) {
	released := testenv.LastRelease(t)
	spec := forwardingSpec(lab.ForwardNone)
	spec.Client.TCP = 0 // without IPVS, connections end at a director, so a handover resets them
	// Without IPVS this subtest is skipped, and make test-all runs the whole test in a guest.
	t.Run("with services", func(t *testing.T) {
		testenv.IPVS(t)
		spec = forwardingSpec(lab.ForwardDR)
		spec.Services[1].Scheduler = "mh"
		spec.Services[1].Extra = "stateless = true" // so a handover resets no connection
		// An emulated processor also encrypts what the directors exchange.
		spec.Client.UDP = 20
		spec.Client.TCP = 4
		spec.Lab.Interval = time.Second
		spec.Lab.CheckEvery = 5 * time.Second
		spec.Lab.CheckRise = 1
	})
	spec.Lab.Preempt = false
	k := newKeyed(t, spec)
	d1, d2 := k.d1, k.d2

	k.beginPhase("the key is made")
	old := k.newKey()
	k.writeKeys(old, d1, d2)
	k.awaitSharing()

	if spec.Balances() {
		k.awaitServedBy("rs1", "rs2")
		k.beginPhase("rs1 is drained")
		for _, service := range spec.Services {
			rs1 := lab.Host(lab.IPv4.Segment, lab.HostReal).String()
			k.haldir(d1, "also on d2", "drain", service.Name, rs1, "--no-wait", "--reason", "disk")
		}
		k.awaitServedBy("rs2")
	}
	drained := len(k.phases) // from this phase on, rs1 gets no requests
	k.failover(d1, d2)

	k.beginPhase("both reload")
	oldPriority := fmt.Sprint("d2 = ", lab.Priority(1))
	newPriority := fmt.Sprint("d2 = ", lab.Priority(1)-1)
	first := strings.Replace(k.readConfig(d1), oldPriority, newPriority, 1)
	k.writeConfig(d1, first)
	k.expectNoRoleChange(func() {
		k.haldir(d1, "unless you run haldir confirm", "reload", "--pair", "--confirm", "1h")
	})
	killed := len(k.phases) // the index of the next phase
	k.beginPhase("the master is killed before the change is confirmed")
	k.must(d2.Crash())
	k.awaitServedBy(k.serverBehind(d1))
	k.awaitSteady()
	k.beginPhase("the killed node returns")
	k.haldir(d1, "confirmed", "confirm")
	k.mustFinish(d2.Reboot)
	k.awaitSameConfig(first)
	k.awaitHolders(d1)

	stranger := k.connectStranger()
	withHMAC := func(mode vrrp.HMACMode) string {
		hmacLine := fmt.Sprintf("hmac = %q\n", mode)
		return strings.Replace(first, "preempt ", hmacLine+"preempt ", 1)
	}
	for _, mode := range []vrrp.HMACMode{vrrp.HMACReceive, vrrp.HMACPermissive, vrrp.HMACEnforce} {
		k.reload("hmac is "+string(mode), withHMAC(mode))
	}
	k.failover(d1, d2)
	k.failover(d2, d1)

	k.beginPhase("a third machine has no key")
	k.expectNoRoleChange(func() {
		stranger.disturb()
		k.awaitSameConfig(withHMAC(vrrp.HMACEnforce))
	})

	second := k.newKey(old)
	third := k.newKey(second) // with the same number, awaitKey would return before the nodes have read it
	steps := []struct{ what, keys, signs string }{
		{what: "a second key is added", keys: old + second, signs: old},
		{what: "the first key is removed", keys: second, signs: second},
		{what: "the key is replaced", keys: third, signs: third},
	}
	for _, step := range steps {
		k.beginPhase(step.what)
		k.expectNoRoleChange(func() {
			for _, n := range []*lab.Node{d1, d2} {
				k.writeKeys(step.keys, n)
				k.awaitSteady()
			}
			stranger.awaitKey(step.signs)
			k.awaitSharing()
		})
	}

	for _, mode := range []vrrp.HMACMode{vrrp.HMACPermissive, vrrp.HMACReceive} {
		k.reload("hmac is "+string(mode), withHMAC(mode))
	}
	k.reload("hmac is removed from the file", first)

	k.beginPhase("d2 returns to the last release")
	k.install(d2, released)
	_, emulated := guest.Inside()
	if emulated { // its processes start more slowly than an upgrade allows
		k.stopDirector(d2)
		k.must(d2.StartDirector())
	} else {
		k.haldir(d2, "now running haldir", "upgrade")
	}
	k.awaitState(d2, "backup")
	k.awaitSharing()
	downgraded := len(k.phases)
	k.failover(d1, d2)

	outages := map[int]time.Duration{
		// The other director takes over after three adverts are missing, because it cannot know earlier that the
		// master is dead.
		killed: spec.MasterDown() + allowance,
	}
	if emulated {
		// A former master keeps the addresses for at most a second. An emulated processor needs longer for the first takeover
		// by a program, because it has to translate the code.
		outages[downgraded] = allowance
	}
	reports := k.stopClient()
	for i, phase := range k.phases {
		for _, stream := range spec.Streams() {
			r := k.report(reports, stream, phase)
			most, outageExpected := outages[i]
			if !outageExpected {
				k.expectAllAnswered(r)
			} else if lost := lossTime(r); lost > most {
				t.Errorf("%s, %s: requests were lost for %v, want at most %v: %+v", stream, phase, lost, most, r.Episodes)
			}
			afterDrain := i >= drained
			if n := r.Server("rs1").Answered; afterDrain && n > 0 {
				t.Errorf("%s, %s: rs1 answered %d requests after it was drained", stream, phase, n)
			}
		}
	}
}

// lossTime returns the time from the first to the last failed request of a phase.
func lossTime(r traffic.Report) time.Duration {
	if len(r.Episodes) == 0 {
		return 0
	}
	first := r.Episodes[0]
	last := r.Episodes[len(r.Episodes)-1]
	end := last.Start.Add(last.Duration)
	return end.Sub(first.Start)
}

// newKeyed starts a pair without a key.
func newKeyed(t *testing.T, spec lab.Spec) *keyed {
	t.Helper()
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	k := &keyed{pair: &pair{Cluster: c, t: t}}
	for _, n := range c.Nodes(lab.KindDirector) {
		n.ConfigPath = filepath.Join(n.RunDir(), "etc", "haldir.toml")
		k.must(os.MkdirAll(filepath.Dir(n.ConfigPath), 0o755))
		k.writeConfig(n, spec.Configuration())
		n.Program = filepath.Join(n.RunDir(), "haldir")
		k.install(n, haldirBinary(t))
	}
	k.pair = startPair(t, c)
	k.stopARP() // its probes cost an emulated processor more than the client
	return k
}

// install replaces the program of a node, as a package does.
func (k *keyed) install(n *lab.Node, program string) {
	k.t.Helper()
	text, err := os.ReadFile(program)
	k.must(err)
	k.must(os.WriteFile(n.Program+".new", text, 0o755))
	k.must(os.Rename(n.Program+".new", n.Program))
}

func (k *keyed) readConfig(n *lab.Node) string {
	k.t.Helper()
	text, err := os.ReadFile(n.ConfigPath)
	k.must(err)
	return string(text)
}

func (k *keyed) writeConfig(n *lab.Node, text string) {
	k.t.Helper()
	k.must(os.WriteFile(n.ConfigPath, []byte(text), 0o644))
}

// haldir runs a command on a node. want is a part of its output.
func (k *keyed) haldir(n *lab.Node, want string, args ...string) {
	k.t.Helper()
	out, err := runCommand(timeoutContext(k.t, patience), n, args...)
	if err != nil || !strings.Contains(out, want) {
		k.t.Fatalf("haldir %v on %s: %v: %s; want %q", args, n.Name, err, out, want)
	}
}

// beginPhase begins a part of the story.
func (k *keyed) beginPhase(name string) {
	k.t.Helper()
	name = fmt.Sprintf("%d. %s", len(k.phases)+1, name)
	k.t.Log(name)
	k.phases = append(k.phases, name)
	k.mark(name)
}

// newKey makes a key whose number differs from the numbers of others.
func (k *keyed) newKey(others ...string) string {
	k.t.Helper()
	for {
		key, err := k.d1.Haldir(timeoutContext(k.t, patience), "pair", "key")
		k.must(err)
		sameNumber := func(other string) bool { return keyID(other) == keyID(key) }
		if !slices.ContainsFunc(others, sameNumber) {
			return key
		}
	}
}

// keyID returns the number of a key.
func keyID(key string) string {
	id, _, _ := strings.Cut(key, " ")
	return id
}

func (k *keyed) writeKeys(keys string, nodes ...*lab.Node) {
	k.t.Helper()
	for _, n := range nodes {
		path := filepath.Join(filepath.Dir(n.ConfigPath), secret.PairKey)
		k.must(os.WriteFile(path, []byte(keys), 0o600))
	}
}

// awaitSharing waits until the directors share their orders.
func (k *keyed) awaitSharing() {
	k.t.Helper()
	k.await("the directors to share orders", func(ctx context.Context) error {
		for _, n := range []*lab.Node{k.d1, k.d2} {
			status, err := n.Status(ctx)
			if err != nil {
				return err
			}
			shares := func(d api.DirectorStatus) bool {
				return d.Sharing != nil && d.Sharing.Problem == ""
			}
			if !slices.ContainsFunc(status.Directors, shares) {
				return fmt.Errorf("%s: %+v", n.Name, status.Directors)
			}
		}
		return nil
	})
}

// serverBehind returns the node that answers the client while n is master and rs1 is drained.
func (k *keyed) serverBehind(n *lab.Node) string {
	if k.Spec.Balances() {
		return "rs2"
	}
	return n.Name
}

// failover hands over. The drained server gets no requests from the other director either.
func (k *keyed) failover(from, to *lab.Node) {
	k.t.Helper()
	k.awaitAllUp(to)
	k.beginPhase(from.Name + " hands over to " + to.Name)
	k.haldir(from, "handed over", "failover")
	k.awaitServedBy(k.serverBehind(to))
	k.awaitHolders(to)
	k.awaitSteady() // so that each stream has requests in this phase
}

// reload changes the configuration of both directors, which is given to d2.
func (k *keyed) reload(phase, text string) {
	k.t.Helper()
	k.beginPhase(phase)
	k.expectNoRoleChange(func() {
		k.writeConfig(k.d2, text)
		k.haldir(k.d2, "unless you run haldir confirm", "reload", "--pair")
		k.awaitSteady()
		k.haldir(k.d2, "also on d1", "confirm")
		k.awaitSameConfig(text)
	})
}

// awaitSameConfig waits until both directors have a configuration, in use and on disk, and the orders.
func (k *keyed) awaitSameConfig(text string) {
	k.t.Helper()
	k.await("both nodes to have the same configuration and orders", func(ctx context.Context) error {
		one, err := k.d1.Status(ctx)
		if err != nil {
			return err
		}
		two, err := k.d2.Status(ctx)
		if err != nil {
			return err
		}
		if one.Config.Digest != two.Config.Digest {
			return fmt.Errorf("d1 runs %.8s, d2 %.8s", one.Config.Digest, two.Config.Digest)
		}
		for _, n := range []*lab.Node{k.d1, k.d2} {
			if k.readConfig(n) != text {
				return fmt.Errorf("%s does not have the new file", n.Name)
			}
		}
		for _, service := range slices.Concat(one.Services, two.Services) {
			o := service.Real[0].Overrides
			onlyDrain := len(o) == 1 && o[0].What == api.OverrideDrain
			if !onlyDrain || o[0].Reason != "disk" {
				return fmt.Errorf("the orders for %s are %+v", service.Name, o)
			}
		}
		return nil
	})
}

// expectNoRoleChange checks that no role changes while fn runs, not even for a moment.
func (k *keyed) expectNoRoleChange(fn func()) {
	k.t.Helper()
	roles := func() (all []string) {
		for _, n := range []*lab.Node{k.d1, k.d2} {
			r := k.awaitRouter(n, "to answer", anyStatus)
			all = append(all, fmt.Sprintf("%s is %s since %v (%s)", n.Name, r.State, r.Since, r.Reason))
		}
		return all
	}
	before := roles()
	fn()
	k.awaitSteady()
	if after := roles(); !slices.Equal(before, after) {
		phase := k.phases[len(k.phases)-1]
		k.t.Errorf("%s: %q, was %q", phase, after, before)
	}
}

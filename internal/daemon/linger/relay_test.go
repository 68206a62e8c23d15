package linger

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// loseNetwork stops the messages on one interface. They still arrive on the other.
func (p *pair) loseNetwork(ifname string) {
	p.old.deafOn = ifname
	p.successor.deafOn = ifname
}

func TestNoRelayToAMasterThatIsOnlyHeardOnAnotherNetwork(t *testing.T) {
	p := pairWithPause(t, 0, shortInterval)
	p.loseNetwork("eth0")
	p.takeOverInSilence()
	p.pass(time.Second)
	p.successor.want("while the uplink is dead")
	p.loseNetwork("")
	p.pass(time.Second)
	p.successor.want("once it works again", "relay")
}

func TestRelayToASecondMasterEndsWithItsNetwork(t *testing.T) {
	p := pairWithPause(t, 0, shortInterval)
	p.takeOverInSilence()
	p.pass(time.Second)
	p.loseNetwork("eth0")
	p.pass(4 * time.Second)
	p.successor.want("after three lost messages", "relay")
	p.pass(confirmTimeout)
	p.successor.want("after more")
}

func TestMessagesOnAnotherNetworkDoNotProlongAPause(t *testing.T) {
	p := pairWithPause(t, maxPause, shortInterval)
	p.loseNetwork("eth0")
	p.takeOverInSilence()
	p.pass(maxPause)
	p.successor.want("within the pause", "relay")
	if relays := p.successor.Addresses.Relays(); relays != nil {
		t.Errorf("the status claims that connections finish behind a dead uplink: %v", relays)
	}
	p.pass(time.Second)
	p.successor.want("after it")
}

func TestSecondMasterHasToBeHeardOnTheInterfaceOfEachVIP(t *testing.T) {
	for dead, want := range map[string][]string{"": {"eth0", "eth1"}, "eth0": {"eth1"}, "eth1": {"eth0"}} {
		p := pairWithGateway(t, func(*machine) {})
		p.loseNetwork(dead)
		p.takeOverInSilence()
		p.pass(time.Second)
		got := slicesx.Map(p.successor.Host.Relays, func(r relay.Relay) string { return r.Out })
		if !slices.Equal(got, want) {
			t.Errorf("without messages on %q, the relays use %v, want %v", dead, got, want)
		}
	}
}

// With preempt = false, both masters hold out and announce, so the relay can't wait for one of them to give way.
func TestAdvertOfASecondMasterShowsThatItsPortHasOpened(t *testing.T) {
	p := pairWithGateway(t, func(*machine) {})
	p.takeOverInSilence()
	p.now = p.now.Add(time.Second)
	p.successor.hear(p.old)
	clear(p.successor.heardOn) // the message took a third network
	p.passUnheard(confirmTimeout)
	p.successor.want("behind blocking ports")

	role := p.successor.view.Roles["edge"]
	advert := &vrrp.Transition{From: vrrp.Master, To: vrrp.Master, Reason: vrrp.ReasonRival, At: p.now}
	p.successor.view.Roles["edge"] = role.Next(&p.successor.view.Routers[0], desired.RoleEvent{Transition: advert}, p.now)
	p.passUnheard(0)
	if relays := p.successor.Host.Relays; len(relays) != 1 || relays[0].Out != "eth0" {
		t.Errorf("the relays are %+v, want one on the interface of the advert", relays)
	}
}

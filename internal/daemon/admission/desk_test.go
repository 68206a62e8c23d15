package admission

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const cluster = `
[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100, lvs3 = 50 }
addresses = ["192.0.2.100/24", "10.1.0.1/24 dev eth1"]
notify.any = { url = "https://chat.example.org/hunter2" }

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "nat"
check = { type = "http", path = "/health?password=hunter2" }
real = [{ address = "10.1.0.11", name = "rs1" }, { address = "10.1.0.12" }]
`

type testDesk struct {
	*testing.T
	*Desk
	now         time.Time
	unconfirmed bool
	key         secret.Text
	events      []journal.Event
}

func newDesk(t *testing.T) *testDesk {
	c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: cluster}}, load.Options{Node: "lvs1"})
	testenv.Must(t, err)
	own := func(ifname, prefix string) load.HostAddress {
		return load.HostAddress{Interface: net.Interface{Name: ifname}, Prefix: netip.MustParsePrefix(prefix)}
	}
	d := &testDesk{T: t, key: "the key"}
	d.Desk = &Desk{
		Config:  func() (*config.Config, bool) { return c, d.unconfirmed },
		Edited:  func() (*config.Config, error) { return c, nil },
		KeyFile: func() (secret.Text, error) { return d.key, nil },
		Addresses: func() ([]load.HostAddress, error) {
			return []load.HostAddress{
				own("docker0", "172.17.0.1/16"), own("eth1", "10.1.0.1/24"), own("eth1", "10.1.0.2/24"),
				own("eth0", "192.0.2.100/24"), own("eth0", "192.0.2.2/24"),
			}, nil
		},
		Now:    func() time.Time { return d.now },
		Record: func(e journal.Event) { d.events = append(d.events, e) },
	}
	return d
}

// issue returns the bearer of each new token, and where it's told to connect.
func (d *testDesk) issue(machines ...string) (bearers []api.Bearer, addresses []string) {
	d.Helper()
	result, err := d.Issue(api.TokenRequest{Machines: machines}, "root")
	testenv.Must(d.T, err)
	for _, i := range result.Invitations {
		token, err := secret.ParseToken(i.Token)
		testenv.Must(d.T, err)
		if token.ForRealServers() != i.RealServers {
			d.Errorf("the token for %s has the wrong role", i.Machines)
		}
		bearers = append(bearers, api.Bearer{TokenID: token.ID(), From: netip.MustParseAddr("192.0.2.3")})
		addresses = append(addresses, i.Address)
	}
	return bearers, addresses
}

func (d *testDesk) admit(b api.Bearer, who api.Applicant) api.Welcome {
	d.Helper()
	welcome, err := d.Admit(b, who)
	testenv.Must(d.T, err)
	return welcome
}

func (d *testDesk) expectRefusal(situation string, b api.Bearer, who api.Applicant) {
	d.Helper()
	if welcome, err := d.Admit(b, who); !errors.Is(err, api.ErrInvalid) || welcome.Key != "" || welcome.Files != nil {
		d.Errorf("%s: got %+v and %v", situation, welcome, err)
	}
}

func (d *testDesk) expectGone(situation string, b api.Bearer) {
	d.Helper()
	if _, err := d.TLS(b.TokenID); !errors.Is(err, errNotPending) {
		d.Errorf("%s, a handshake gets %v", situation, err)
	}
}

func server(name, address string) api.Applicant {
	return api.Applicant{Name: name, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
}

var lvs2, lvs3 = api.Applicant{Name: "lvs2"}, api.Applicant{Name: "lvs3"}

func TestTokenWorksOncePerMachine(t *testing.T) {
	d := newDesk(t)
	bearers, _ := d.issue("lvs2", "lvs3")
	b := bearers[0]
	d.expectRefusal("a name that the config lacks", b, api.Applicant{Name: "lvs9"})
	d.expectRefusal("the issuer's name", b, api.Applicant{Name: "lvs1"})
	for range 2 { // as after a dropped connection
		if welcome := d.admit(b, lvs2); welcome.Key != "the key" || welcome.Files[0].Text != cluster {
			t.Errorf("got %+v", welcome)
		}
	}
	elsewhere := api.Bearer{TokenID: b.TokenID, From: netip.MustParseAddr("192.0.2.4")}
	d.expectRefusal("a second host with the same name", elsewhere, lvs2)
	testenv.Must(t, d.Spend(b, lvs2))
	d.expectRefusal("after it has joined", b, lvs2)

	d.admit(elsewhere, lvs3)
	testenv.Must(t, d.Spend(elsewhere, lvs3))
	d.expectRefusal("after both have joined", elsewhere, lvs3)
	if len(d.events) != 3 {
		t.Errorf("want one event for the token and one for each node, got %+v", d.events)
	}
}

func TestSpentTokenOnlySaysWhoUsedIt(t *testing.T) {
	d := newDesk(t)
	bearers, _ := d.issue("lvs2")
	thief := api.Bearer{TokenID: bearers[0].TokenID, From: netip.MustParseAddr("192.0.2.66")}
	d.admit(thief, lvs2)
	testenv.Must(t, d.Spend(thief, lvs2))
	_, err := d.TLS(thief.TokenID)
	testenv.Must(t, err)
	for _, who := range []api.Applicant{lvs2, {Name: "lvs9"}} {
		welcome, err := d.Admit(bearers[0], who)
		if err == nil || !strings.Contains(err.Error(), "192.0.2.66 has already used") || welcome.Files != nil {
			t.Errorf("%s got %+v and %v", who.Name, welcome, err)
		}
	}
	d.now = d.now.Add(api.TokenLife)
	d.expectGone("after its time", thief)
}

func TestNewKeyRevokesTokens(t *testing.T) {
	d := newDesk(t)
	bearers, _ := d.issue("rs1", "lvs2")
	d.key = "the next key"
	d.expectGone("after a rotation", bearers[0])
	d.expectRefusal("on an open connection", bearers[1], lvs2)
}

func TestNodeLearnsThePortsFromInit(t *testing.T) {
	d := newDesk(t)
	result, err := d.Issue(api.TokenRequest{Machines: []string{"lvs2"}, Ports: api.Ports{UDP: []uint16{53}}}, "root")
	testenv.Must(t, err)
	token, err := secret.ParseToken(result.Invitations[0].Token)
	testenv.Must(t, err)
	if got := d.admit(api.Bearer{TokenID: token.ID()}, lvs2).Ports; len(got.UDP) != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestTokenExpiresOrIsReplaced(t *testing.T) {
	d := newDesk(t)
	first, _ := d.issue("lvs2", "lvs3")
	second, _ := d.issue("lvs2")
	d.expectGone("after a new token", first[0])
	d.now = d.now.Add(api.TokenLife - time.Second)
	d.admit(second[0], lvs2)
	d.now = d.now.Add(time.Second)
	d.expectRefusal("on an open connection", second[0], lvs2)
	d.expectGone("after its time", second[0])
}

func TestNodeGetsNoUnconfirmedConfig(t *testing.T) {
	d := newDesk(t)
	bearers, _ := d.issue("lvs2")
	d.unconfirmed = true
	d.expectRefusal("before haldir confirm", bearers[0], lvs2)
}

func TestRealServersGetNoSecrets(t *testing.T) {
	d := newDesk(t)
	bearers, addresses := d.issue("lvs2", "rs1", "10.1.0.13")
	if got := strings.Join(addresses, " "); got != "10.1.0.2 192.0.2.2" {
		t.Errorf("the real servers and the node are sent to %s", got)
	}
	b := bearers[0]
	d.expectRefusal("posing as a node", b, server("lvs2", "10.1.0.11"))
	d.expectRefusal("a server that isn't invited", b, server("rs2", "10.1.0.12"))
	for _, who := range []api.Applicant{server("rs1", "10.1.0.11"), server("rs3", "10.1.0.13")} {
		welcome := d.admit(b, who)
		text := welcome.Files[0].Text
		if welcome.Key != "" || strings.Contains(text, "hunter2") || !strings.Contains(text, "192.0.2.100:80") {
			t.Errorf("%s got %+v", who.Name, welcome)
		}
	}
}

func TestOnlyPossibleMachinesAreInvited(t *testing.T) {
	for _, machines := range [][]string{nil, {""}, {"lvs1"}, {"lvs2", "lvs9"}} {
		d := newDesk(t)
		if _, err := d.Issue(api.TokenRequest{Machines: machines}, "root"); !errors.Is(err, api.ErrInvalid) || d.pending != nil {
			t.Errorf("%q: got %v and %d tokens", machines, err, len(d.pending))
		}
	}
}

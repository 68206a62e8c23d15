package director

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The plan for a crash names the file with the password. It does not contain the password.
func TestCleanupPlanHasNoSecret(t *testing.T) {
	c := configtest.Pair("lvs1")
	where := secret.Placeholder("file /etc/haldir/password")
	c.Secrets = secret.Values{where: "S3CR3T"}
	c.VRRP[0].Version = 2
	c.VRRP[0].Authentication = config.Secret(where)
	d := newIdleDirector(t, c, Options{})
	routers := routersFor(d.view(time.Now()))
	got := routers[0].Authentication
	if got != "S3CR3T" {
		t.Errorf("the speaker gets the password %q", got)
	}
	d.reconcile(time.Now())
	plan, err := os.ReadFile(filepath.Join(d.RunDir, "will.json"))
	testenv.Must(t, err)
	if strings.Contains(string(plan), "S3CR3T") || !strings.Contains(string(plan), where) {
		t.Errorf("the plan is %s, want the name of the file instead of the password", plan)
	}
}

// The digest of a configuration does not depend on the content of the password's file, but the adverts do.
func TestReloadRefusesAPasswordThatChangedInItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		placeholder := secret.Placeholder("file /etc/haldir/password")
		configWithPassword := func(node string, password secret.Text) *config.Config {
			c := configtest.Pair(node)
			c.VRRP[0].Version = 2
			c.VRRP[0].Interval = time.Second
			c.VRRP[0].Checksum = ""
			c.VRRP[0].Authentication = secret.Text(placeholder)
			c.Secrets = secret.Values{placeholder: password}
			return c
		}
		p := startPairWith(t, func(n *testNode) { *n.config = *configWithPassword(n.config.Node, "old") })
		defer p.end()
		one := p.nodes["lvs1"]
		one.setFile(configWithPassword("lvs1", "new"), nil)
		result := one.reconfigure(api.ReconfigureRequest{})
		const refusal = "would both be master until both have the new authentication"
		if result.Applied || !mentions(result.Errors, refusal) {
			t.Errorf("beside a backup: %+v", result)
		}
		p.nodes["lvs2"].maintain(api.MaintenanceRequest{On: true})
		settle(10 * time.Millisecond) // for a message
		result = one.reconfigure(api.ReconfigureRequest{})
		if !result.Applied {
			t.Errorf("beside a node in maintenance: %+v", result)
		}
	})
}

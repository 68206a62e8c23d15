package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/lab/guest"
)

// lacks is what this machine cannot give to the tests. An error is the reason, and nil means that nothing is missing.
type lacks struct {
	rights error // those of root; a guest makes up for them
	tools  error
	guest  error
}

// reasons returns a line for each lack that keeps tests from running.
func (l lacks) reasons() (lines []string) {
	if l.rights != nil && l.guest != nil {
		lines = append(lines, "the rights of root are missing: "+l.rights.Error())
	}
	if l.tools != nil {
		lines = append(lines, l.tools.Error())
	}
	if l.guest != nil {
		withoutDetails, _, _ := strings.Cut(l.guest.Error(), "\n")
		lines = append(lines, withoutDetails)
	}
	return lines
}

// findTools returns the tools that are installed, and an error that names the others.
func findTools() (installed []string, err error) {
	var missing []string
	for _, tool := range testenv.Tools {
		if _, err := testenv.FindProgram(tool); err != nil {
			missing = append(missing, tool)
		} else {
			installed = append(installed, tool)
		}
	}
	if len(missing) > 0 {
		err = fmt.Errorf("programs are missing: %s", strings.Join(missing, ", "))
	}
	return installed, err
}

// refuseIfStrict returns an error for a lack, unless this run may skip tests.
func (r *runner) refuseIfStrict(lack error) error {
	if lack == nil || !r.strict {
		return nil
	}
	return fmt.Errorf("with make test-all or %s, no test may be left out: %w", testenv.RequireVariable, lack)
}

// refuseLackingTests returns an error if a strict run has found no place for a test.
func (r *runner) refuseLackingTests() error {
	var all []error
	for _, n := range r.found.of(lacking) {
		all = append(all, fmt.Errorf("%s: %s", n, r.whySkipped[n]))
	}
	return r.refuseIfStrict(errors.Join(all...))
}

// continueWithoutGuest takes an error of guest.Prepare, and returns an error if the run has to fail.
func (r *runner) continueWithoutGuest(cause error) error {
	if !errors.Is(cause, guest.ErrUnprepared) {
		return cause
	}
	if err := r.refuseIfStrict(cause); err != nil {
		return err
	}
	r.lacks.guest = cause
	r.heading("No tests in guests: " + cause.Error())
	return nil
}

// checkRights returns an error if the rights of root are missing, and no guest may make up for them. Otherwise a
// machine of continuous integration could lose them unnoticed.
func (r *runner) checkRights() error {
	if r.lacks.rights == nil {
		return nil
	}
	if r.all || testenv.Required("root") {
		return fmt.Errorf("make test-all and HALDIR_TEST_REQUIRE=root need the rights of root, but %w%s",
			r.lacks.rights, phrase.Remedy("run as root on a machine, or in a privileged container"))
	}
	r.heading(fmt.Sprintf("Tests that need root can run only in emulated guests, because %v.", r.lacks.rights))
	return nil
}

// requiredIfStrict lists what a strict run expects of this machine, besides root and the tools.
const requiredIfStrict = "relay,guest,keepalived,frr,bird,firewall,nginx,haproxy,systemd,unbound,redis-server," +
	"postfix,mariadbd,postgres,pgbouncer,prometheus,chromium,curl,patroni,conntrackd,man,jq,tcpdump,arping,cpio," +
	"dig,openvpn,openssl,ping"

// requiredHere returns the variable that keeps tests on this machine's kernel from skipping. It changes when a tool
// is installed, so that Go does not repeat a skip from its cache.
func (r *runner) requiredHere() string {
	needs, _ := findTools()
	if r.strict {
		needs = append(needs, requiredIfStrict)
	}
	if r.lacks.rights == nil {
		needs = append(needs, "root")
	}
	return testenv.RequireVariable + "=" + strings.Join(needs, ",")
}

// requiredInGuest is like requiredHere for a guest.
func requiredInGuest() string {
	needs, _ := findTools()
	needs = append(needs, "root", "ipvs", "vlan", "bonding", "relay")
	return testenv.RequireVariable + "=" + strings.Join(needs, ",")
}

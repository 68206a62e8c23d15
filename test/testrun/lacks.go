package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// lacks records what the tests need but this machine can't provide. Each field holds the reason, or nil if that thing
// is available.
type lacks struct {
	rights error // root privileges, which a test VM can provide instead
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

// refuseIfStrict returns an error if something is missing (lack isn't nil) and this run is strict, meaning that it may
// not skip tests.
func (r *runner) refuseIfStrict(lack error) error {
	if lack == nil || !r.strict {
		return nil
	}
	return fmt.Errorf("with make test-all or %s, no test may be left out: %w", testenv.RequireVariable, lack)
}

// refuseLackingTests returns an error if this run is strict and a test was skipped everywhere for lack of a
// requirement.
func (r *runner) refuseLackingTests() error {
	var all []error
	for _, n := range r.found.of(lacking) {
		all = append(all, fmt.Errorf("%s: %s", n, r.whySkipped[n]))
	}
	return r.refuseIfStrict(errors.Join(all...))
}

// continueWithoutGuest handles an error from guest.Prepare. It returns nil if the run can go on without test VMs, which
// requires that the cause is guest.ErrUnprepared and the run isn't strict.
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

// checkRights returns an error if root privileges are missing and this run may not fall back to a test VM. Otherwise a
// CI machine could lose them unnoticed.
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
	"dig,openvpn,openssl,ping,vsftpd"

// requiredHere returns the environment variable that lists what tests on this machine's kernel may not skip for
// lack of: what the machine has, plus requiredIfStrict in a strict run. The value changes when a tool is installed,
// which stops Go from replaying a cached skip.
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

// requiredInGuest is like requiredHere for a test VM.
func requiredInGuest() string {
	needs, _ := findTools()
	needs = append(needs, "root", "ipvs", "vlan", "bonding", "relay")
	return testenv.RequireVariable + "=" + strings.Join(needs, ",")
}

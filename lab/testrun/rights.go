package main

import (
	"fmt"

	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// checkRights returns an error if the rights of root are missing, and no guest may make up for them. Otherwise a
// machine of continuous integration could lose them unnoticed.
func (r *runner) checkRights() error {
	needed := r.all || testenv.Required("root")
	if needed && r.noRights != nil {
		return fmt.Errorf("make test-all and HALDIR_TEST_REQUIRE=root need the rights of root, but %w "+
			"(remedy: run as root on a machine, or in a privileged container)", r.noRights)
	}
	r.explainRights()
	return nil
}

// explainRights prints why guests run the tests that need root, if they do.
func (r *runner) explainRights() {
	if r.noRights != nil {
		r.heading(fmt.Sprintf("Tests that need root run in emulated guests, because %v.", r.noRights))
	}
}

// forgetWithoutRights removes the tests that lacked the rights of root, also those in which only a subtest did, so that
// their result is that of the guest. A failure stays.
func (o outcomes) forgetWithoutRights(e *testjson.Execution) {
	for _, t := range e.Skipped() {
		n := nameOf(t)
		if t.Attributes[testenv.RightsAttribute] != "" && o[n] <= passed {
			delete(o, n)
		}
	}
}

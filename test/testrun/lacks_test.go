package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMissingRightsAreExplainedOrAnError(t *testing.T) {
	missing := errors.New("no namespaces")
	tests := []struct {
		noRights            error
		all                 bool
		require             string
		explains, isAnError bool
	}{
		{all: true, require: "root"},
		{noRights: missing, explains: true},
		{noRights: missing, require: "root", isAnError: true},
		{noRights: missing, all: true, isAnError: true},
	}
	for _, test := range tests {
		t.Setenv("HALDIR_TEST_REQUIRE", test.require)
		var out bytes.Buffer
		r := runner{all: test.all, lacks: lacks{rights: test.noRights}, out: &out}
		err := r.checkRights()
		explains := strings.Contains(out.String(), "guests, because no namespaces")
		if errors.Is(err, missing) != test.isAnError || explains != test.explains {
			t.Errorf("%+v: the error is %v, and the output %q", test, err, &out)
		}
	}
}

func TestGuestDecidesAboutTestsThatLackedRights(t *testing.T) {
	e := scan(t, `
{"Action":"run","Package":"p","Test":"TestAnyUser"}
{"Action":"pass","Package":"p","Test":"TestAnyUser"}
{"Action":"run","Package":"p","Test":"TestRoot"}
{"Action":"attr","Package":"p","Test":"TestRoot","Key":"haldir.missing","Value":"root"}
{"Action":"skip","Package":"p","Test":"TestRoot"}
{"Action":"run","Package":"p","Test":"TestRootInside"}
{"Action":"run","Package":"p","Test":"TestRootInside/one"}
{"Action":"attr","Package":"p","Test":"TestRootInside/one","Key":"haldir.missing","Value":"root"}
{"Action":"skip","Package":"p","Test":"TestRootInside/one"}
{"Action":"pass","Package":"p","Test":"TestRootInside"}
{"Action":"run","Package":"p","Test":"TestFails"}
{"Action":"run","Package":"p","Test":"TestFails/one"}
{"Action":"attr","Package":"p","Test":"TestFails/one","Key":"haldir.missing","Value":"root"}
{"Action":"skip","Package":"p","Test":"TestFails/one"}
{"Action":"fail","Package":"p","Test":"TestFails"}
{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"fail","Package":"p"}`)
	found := outcomesOf(e)
	found.merge(outcomes{{"p", "TestRoot"}: postponed, {"p", "TestFails"}: passed})
	want := outcomes{
		{"p", "TestAnyUser"}:    passed,
		{"p", "TestRoot"}:       postponed,
		{"p", "TestRootInside"}: lacking,
		{"p", "TestFails"}:      failed,
	}
	if diff := cmp.Diff(want, found); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s", diff)
	}
}

func TestOnlyAGuestThatCannotBeHadIsForgiven(t *testing.T) {
	tests := map[string]struct {
		cause         error
		strict, fails bool
	}{
		"offline":               {cause: guest.ErrUnprepared},
		"offline, but required": {cause: guest.ErrUnprepared, strict: true, fails: true},
		"the kernel is damaged": {cause: errors.New("no modules"), fails: true},
	}
	for name, test := range tests {
		r := runner{strict: test.strict, out: io.Discard}
		err := r.continueWithoutGuest(test.cause)
		recorded := r.lacks.guest != nil
		if errors.Is(err, test.cause) != test.fails || recorded == test.fails {
			t.Errorf("%s: the error is %v, and the lack %v", name, err, r.lacks.guest)
		}
	}
}

func TestLastLinesExplainTheSkippedTests(t *testing.T) {
	e := scan(t, `
{"Action":"run","Package":"p","Test":"TestRoot"}
{"Action":"attr","Package":"p","Test":"TestRoot","Key":"haldir.missing","Value":"root"}
{"Action":"output","Package":"p","Test":"TestRoot","Output":"    a_test.go:7: needs root\n"}
{"Action":"skip","Package":"p","Test":"TestRoot"}
{"Action":"pass","Package":"p"}`)
	noRights := errors.New("not user 0")
	tests := map[string]struct {
		lacks lacks
		want  string
	}{
		"with a guest": {lacks{rights: noRights}, "skipped p TestRoot: needs root"},
		"with nothing": {
			lacks{rights: noRights, tools: errors.New("no nft"), guest: errors.New("no QEMU\nE: details of apt")},
			`1 of the tests could not run:
  - the rights of root are missing: not user 0
  - no nft
  - no QEMU
To run them: ` + guest.Remedy("make test"),
		},
	}
	for name, test := range tests {
		var out bytes.Buffer
		r := runner{lacks: test.lacks, found: outcomesOf(e), whySkipped: skipMessages(e), out: &out}
		r.printSummary()
		want := fmt.Sprintf("\n%s\n0 passed, 0 failed, 1 skipped\n", test.want)
		if diff := cmp.Diff(want, out.String()); diff != "" {
			t.Errorf("%s: unexpected end (-want +got)\n%s", name, diff)
		}
	}
}

func TestStrictRunFailsForAnyRequirement(t *testing.T) {
	for _, strict := range []bool{false, true} {
		r := runner{strict: strict, found: outcomes{{"p", "TestVRF"}: lacking, {"p", "TestWithoutIPVS"}: skipped}}
		text := fmt.Sprint(r.refuseLackingTests())
		if strings.Contains(text, "TestVRF") != strict || strings.Contains(text, "TestWithoutIPVS") {
			t.Errorf("strict %t: the error is %s", strict, text)
		}
	}
}

func TestInstalledToolIsRequired(t *testing.T) {
	folder := t.TempDir()
	testenv.Must(t, os.WriteFile(filepath.Join(folder, "nft"), nil, 0o755))
	t.Setenv("PATH", folder)
	variable, needs, _ := strings.Cut(newRunner(io.Discard).requiredHere(), "=")
	t.Setenv(variable, needs)
	if !testenv.Required("nft") || testenv.Required("guest") {
		t.Errorf("the requirements are %s, want nft, but no guest", needs)
	}
}

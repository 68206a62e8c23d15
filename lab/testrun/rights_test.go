package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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
		r := runner{all: test.all, noRights: test.noRights, out: &out}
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
{"Action":"attr","Package":"p","Test":"TestRoot","Key":"haldir.rights","Value":"missing"}
{"Action":"skip","Package":"p","Test":"TestRoot"}
{"Action":"run","Package":"p","Test":"TestRootInside"}
{"Action":"run","Package":"p","Test":"TestRootInside/one"}
{"Action":"attr","Package":"p","Test":"TestRootInside/one","Key":"haldir.rights","Value":"missing"}
{"Action":"skip","Package":"p","Test":"TestRootInside/one"}
{"Action":"pass","Package":"p","Test":"TestRootInside"}
{"Action":"run","Package":"p","Test":"TestFails"}
{"Action":"run","Package":"p","Test":"TestFails/one"}
{"Action":"attr","Package":"p","Test":"TestFails/one","Key":"haldir.rights","Value":"missing"}
{"Action":"skip","Package":"p","Test":"TestFails/one"}
{"Action":"fail","Package":"p","Test":"TestFails"}
{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"fail","Package":"p"}`)
	found := outcomesOf(e)
	found.forgetWithoutRights(e)
	want := outcomes{{"p", "TestAnyUser"}: passed, {"p", "TestFails"}: failed}
	if diff := cmp.Diff(want, found); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s", diff)
	}
}

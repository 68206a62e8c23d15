package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// mixedOutput is the output of go test -json for a package with a test of each kind.
const mixedOutput = `
{"Action":"run","Package":"p","Test":"TestLong"}
{"Action":"attr","Package":"p","Test":"TestLong","Key":"haldir.long","Value":"true"}
{"Action":"skip","Package":"p","Test":"TestLong"}
{"Action":"run","Package":"p","Test":"TestLacks"}
{"Action":"skip","Package":"p","Test":"TestLacks"}
{"Action":"run","Package":"p","Test":"TestLacksAPart"}
{"Action":"run","Package":"p","Test":"TestLacksAPart/one"}
{"Action":"skip","Package":"p","Test":"TestLacksAPart/one"}
{"Action":"pass","Package":"p","Test":"TestLacksAPart"}
{"Action":"run","Package":"p","Test":"TestFails"}
{"Action":"run","Package":"p","Test":"TestFails/one"}
{"Action":"fail","Package":"p","Test":"TestFails/one"}
{"Action":"fail","Package":"p","Test":"TestFails"}
`

func scan(t *testing.T, text string) *testjson.Execution {
	t.Helper()
	output := strings.NewReader(strings.TrimSpace(text))
	e, err := testjson.ScanTestOutput(testjson.ScanConfig{Stdout: output})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestOutcomesIgnoreSubtests(t *testing.T) {
	e := scan(t, mixedOutput+`{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"fail","Package":"p"}`)
	want := outcomes{
		{"p", "TestLong"}:       postponed,
		{"p", "TestLacks"}:      skipped,
		{"p", "TestLacksAPart"}: passed,
		{"p", "TestFails"}:      failed,
	}
	if diff := cmp.Diff(want, outcomesOf(e)); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s", diff)
	}
	wantSkipped := []name{{"p", "TestLacks"}, {"p", "TestLacksAPart"}}
	if diff := cmp.Diff(wantSkipped, guestTests(e), cmp.AllowUnexported(name{})); diff != "" {
		t.Errorf("unexpected tests for the guest (-want +got)\n%s", diff)
	}
}

func TestGuestsGetTheSameTestsWhateverThisKernelHas(t *testing.T) {
	const output = `
{"Action":"run","Package":"p","Test":"TestAnyKernel"}
{"Action":"pass","Package":"p","Test":"TestAnyKernel"}
{"Action":"run","Package":"p","Test":"TestIPVS"}
{"Action":"attr","Package":"p","Test":"TestIPVS","Key":"haldir.kernel","Value":"ipvs"}
{"Action":"RESULT","Package":"p","Test":"TestIPVS"}
{"Action":"run","Package":"p","Test":"TestModes"}
{"Action":"run","Package":"p","Test":"TestModes/dr"}
{"Action":"attr","Package":"p","Test":"TestModes/dr","Key":"haldir.kernel","Value":"ipvs"}
{"Action":"RESULT","Package":"p","Test":"TestModes/dr"}
{"Action":"run","Package":"p","Test":"TestModes/nat"}
{"Action":"attr","Package":"p","Test":"TestModes/nat","Key":"haldir.kernel","Value":"ipvs"}
{"Action":"RESULT","Package":"p","Test":"TestModes/nat"}
{"Action":"pass","Package":"p","Test":"TestModes"}
{"Action":"pass","Package":"p"}`
	want := []name{{"p", "TestIPVS"}, {"p", "TestModes"}}
	for _, result := range []string{"skip", "pass", "fail"} {
		e := scan(t, strings.ReplaceAll(output, "RESULT", result))
		if diff := cmp.Diff(want, guestTests(e), cmp.AllowUnexported(name{})); diff != "" {
			t.Errorf("after %s: unexpected tests for the guest (-want +got)\n%s", result, diff)
		}
	}
}

func TestAPackageThatCrashesHasFailed(t *testing.T) {
	for _, status := range []string{"exit status 2", "signal: killed", "FAIL p [build failed]"} {
		e := scan(t, `{"Action":"output","Package":"p","Output":"`+status+`\n"}
{"Action":"fail","Package":"p"}`)
		want := outcomes{{pkg: "p"}: failed}
		if diff := cmp.Diff(want, outcomesOf(e)); diff != "" {
			t.Errorf("%s: unexpected outcomes (-want +got)\n%s", status, diff)
		}
	}
}

func TestTheLastLineCountsEachTestOnce(t *testing.T) {
	here := outcomes{
		{"p", "A"}: passed,
		{"p", "B"}: skipped,
		{"p", "C"}: skipped,
		{"p", "D"}: flaky,
		{"p", "E"}: failed,
		{"p", "F"}: postponed,
		{"p", "G"}: raced,
	}
	here.merge(outcomes{{"p", "B"}: passed, {"p", "A"}: skipped})
	var out bytes.Buffer
	r := runner{found: here, out: &out}
	r.printSummary()
	const want = `
make test-all runs 1 tests more.
skipped p C
*** FLAKY *** p D failed, and passed when it was repeated alone: a bug to fix
FAILED p E
FAILED p G: data race
3 passed, 2 failed, 1 skipped
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("unexpected end (-want +got)\n%s", diff)
	}
}

func TestRepetitionOfAPackageHasTheSameTests(t *testing.T) {
	wholePackage := name{pkg: "p"}
	a := name{"p", "A"}
	b := name{"p", "B"}
	all := []name{a, b, {"q", "C"}}
	tests := []struct {
		failed name
		tests  []name
		want   []name
	}{
		{failed: wholePackage, tests: all, want: []name{a, b}},
		{failed: b, tests: all, want: []name{b}},
		{failed: wholePackage, tests: nil, want: []name{wholePackage}},
	}
	for _, test := range tests {
		got := test.failed.toRepeat(test.tests)
		if diff := cmp.Diff(test.want, got, cmp.AllowUnexported(name{})); diff != "" {
			t.Errorf("%q among %v: unexpected tests (-want +got)\n%s", test.failed, test.tests, diff)
		}
	}
}

// runTestdata runs a package in testdata with the race detector. It returns the results by test, and the output.
func runTestdata(t *testing.T, pkg string) (map[string]outcome, string) {
	t.Helper()
	testenv.Long(t)
	t.Setenv("STORY_MARK", filepath.Join(t.TempDir(), "mark"))
	var out bytes.Buffer
	r := newRunner(&out)
	if _, err := r.runAndRecord(t.Context(), here{race: true}, []name{{pkg: "./testdata/" + pkg}}); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return byTest(r.found), out.String()
}

func byTest(found outcomes) map[string]outcome {
	results := make(map[string]outcome)
	for n, result := range found {
		results[n.test] = result
	}
	return results
}

func TestAFailureIsRepeatedOnce(t *testing.T) {
	got, out := runTestdata(t, "story")
	want := map[string]outcome{"TestFailsOnce": flaky, "TestFails": failed, "TestPasses": passed}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s\n%s", diff, out)
	}
	if n := strings.Count(out, "always"); n != 2 {
		t.Errorf("the failure's log is printed %d times, want once per run\n%s", n, out)
	}
	if strings.Contains(out, "TestPasses") {
		t.Errorf("the output mentions a short test that passed\n%s", out)
	}
}

func TestADataRaceFailsTheRunEvenIfARetryWouldPass(t *testing.T) {
	got, out := runTestdata(t, "racy")
	want := map[string]outcome{
		"TestRaces":                 raced,
		"TestFailsOnce":             flaky,
		"TestStartsAChildThatRaces": passed,
		"":                          raced, // the child's race counts against the package
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s\n%s", diff, out)
	}
	if n := strings.Count(out, "WARNING: DATA RACE"); n != 2 {
		t.Errorf("%d race reports are printed, want both\n%s", n, out)
	}
}

// testAll runs a package in testdata as make test-all does on this kernel. It returns the results by test, and the
// output.
func testAll(t *testing.T, pkg string) (map[string]outcome, string) {
	t.Helper()
	testenv.Long(t)
	t.Setenv(testenv.SkipSimulationsVariable, "1") // as make test-all does for this test
	t.Setenv("STORY_MARK", filepath.Join(t.TempDir(), "mark"))
	var out bytes.Buffer
	r := newRunner(&out)
	r.all = true
	r.packages = []string{"./testdata/" + pkg}
	if _, err := r.onThisKernel(t.Context(), nil); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return byTest(r.found), out.String()
}

func TestSimulationsRunAfterwardWithoutTheRaceDetector(t *testing.T) {
	got, out := testAll(t, "simulated")
	want := map[string]outcome{
		"TestRaces":                  raced,
		"TestSimulationRaces":        passed,
		"TestSimulationFails":        failed,
		"TestSimulationOfAPartFails": failed,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s\n%s", diff, out)
	}
}

func TestSimulationsThatOnlyARetryReachesRunToo(t *testing.T) {
	got, out := testAll(t, "crashing")
	if got["TestSimulationFails"] != failed {
		t.Errorf("the outcomes are %v, want the simulation to have failed\n%s", got, out)
	}
}

func TestARetryUsesTheSameSeeds(t *testing.T) {
	for _, variable := range seedVariables {
		t.Setenv(variable, "") // an outer run sets them
	}
	got, out := runTestdata(t, "seeded")
	if got["TestFailsWithItsFirstSeeds"] != failed {
		t.Errorf("the retry passed\n%s", out)
	}
}

func TestARetryDoesNotForgiveARace(t *testing.T) {
	t.Run("in a package that crashed", func(t *testing.T) {
		found := outcomes{{pkg: "p"}: failed, {"p", "A"}: raced}
		found.mergeRepetition(name{pkg: "p"}, outcomes{{"p", "A"}: passed})
		if found.failures() != 1 {
			t.Errorf("got %v, want the race", found)
		}
	})
	t.Run("in the retry", func(t *testing.T) {
		found := outcomes{{"p", "A"}: failed}
		found.mergeRepetition(name{"p", "A"}, outcomes{{"p", "A"}: passed, {pkg: "p"}: raced})
		if found.failures() != 1 {
			t.Errorf("got %v, want a failure", found)
		}
	})
}

func TestRepeatedPackageIncludesItsFailedTests(t *testing.T) {
	found := outcomes{
		{pkg: "p"}: failed,
		{"p", "A"}: failed,
		{"p", "B"}: passed,
		{"q", "C"}: failed,
	}
	repetition := outcomes{
		{"p", "A"}: passed,
		{"p", "B"}: passed,
		{"p", "D"}: passed,
	}
	found.mergeRepetition(name{pkg: "p"}, repetition)
	want := outcomes{
		{pkg: "p"}: flaky,
		{"p", "A"}: flaky,
		{"p", "B"}: passed,
		{"p", "D"}: passed,
		{"q", "C"}: failed,
	}
	if diff := cmp.Diff(want, found); diff != "" {
		t.Errorf("unexpected outcomes (-want +got)\n%s", diff)
	}
}

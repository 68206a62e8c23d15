package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyTestsThatPassedInFullAreDone(t *testing.T) {
	e := scan(t, mixedOutput+`{"Action":"run","Package":"p","Test":"TestWhole"}
{"Action":"pass","Package":"p","Test":"TestWhole"}
{"Action":"run","Package":"p","Test":"TestAbridged"}
{"Action":"run","Package":"p","Test":"TestAbridged/one"}
{"Action":"attr","Package":"p","Test":"TestAbridged/one","Key":"haldir.long","Value":"true"}
{"Action":"pass","Package":"p","Test":"TestAbridged/one"}
{"Action":"pass","Package":"p","Test":"TestAbridged"}
{"Action":"output","Package":"p","Output":"FAIL\n"}
{"Action":"fail","Package":"p"}`)
	want := []name{{"p", "TestWhole"}}
	if got := passedInFull(e); !slices.Equal(got, want) {
		t.Errorf("done: %v, want %v", got, want)
	}
}

func TestListOfDoneTestsServesOneRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "done")
	tests := []name{{"p", "TestOne"}, {"q", "TestTwo"}}
	testenv.Must(t, writeDone(file, tests))
	for run, want := range [][]name{tests, nil} {
		got, err := takeDone(file)
		testenv.Must(t, err)
		if !slices.Equal(got, want) {
			t.Errorf("run %d takes %v, want %v", run+1, got, want)
		}
	}
}

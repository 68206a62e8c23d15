// Package seeded has a test that fails with the first seeds it's given, and passes with any others.
package seeded

import (
	"os"
	"testing"
)

func TestFailsWithItsFirstSeeds(t *testing.T) {
	faults, rapid := os.Getenv("HALDIR_TEST_SEED"), os.Getenv("RAPID_SEED")
	seeds := faults + " " + rapid
	first, err := os.ReadFile(os.Getenv("STORY_MARK"))
	if err != nil {
		_ = os.WriteFile(os.Getenv("STORY_MARK"), []byte(seeds), 0o600)
		t.Fatal("the first run")
	}
	if faults != "" && rapid != "" && seeds == string(first) {
		t.Fatal("the same seeds")
	}
}

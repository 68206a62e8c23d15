// Package story has a test that fails the first time, one that always does, and one that passes.
package story

import (
	"os"
	"testing"
)

func TestFailsOnce(t *testing.T) {
	mark := os.Getenv("STORY_MARK")
	if _, err := os.Stat(mark); err != nil {
		if err := os.WriteFile(mark, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		t.Fatal("the first time")
	}
}

func TestFails(t *testing.T) { t.Run("part", func(t *testing.T) { t.Error("always") }) }

func TestPasses(*testing.T) {}

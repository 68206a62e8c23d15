package main

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
)

// seedVariables set the seeds of the random tests: the lab's random faults, and the property tests that use rapid.
var seedVariables = []string{"HALDIR_TEST_SEED", "RAPID_SEED"}

// drawSeeds returns the environment that fixes the seeds for one run, and keeps any that the user has set. If a retry
// drew its own seed, it would probably miss the bug that the first attempt found.
func drawSeeds() []string {
	seed := strconv.FormatUint(rand.Uint64(), 10)
	var env []string
	for _, variable := range seedVariables {
		env = append(env, variable+"="+cmp.Or(os.Getenv(variable), seed))
	}
	return env
}

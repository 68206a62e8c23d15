// Package simulated has long simulations that fail or have a data race, and an ordinary test with the same race.
package simulated

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func race() {
	count := 0
	done := make(chan struct{})
	go func() {
		count++
		close(done)
	}()
	count++
	<-done
}

func TestSimulationRaces(t *testing.T) {
	testenv.Simulation(t)
	race()
}

func TestRaces(*testing.T) { race() }

func TestSimulationFails(t *testing.T) {
	testenv.Simulation(t)
	t.Error("always")
}

func TestSimulationOfAPartFails(t *testing.T) {
	t.Run("part", func(t *testing.T) {
		testenv.Simulation(t)
		t.Error("always")
	})
}

package healthcheck

import (
	"os"
	"syscall"
	"testing"
)

func TestOnlyAMachineWithoutAnyAnswerIsSilent(t *testing.T) {
	sim := newSimulation(t, 1)
	for name, c := range map[string]struct {
		result Result
		silent bool
	}{
		"no handshake":                  {dialResult(os.ErrDeadlineExceeded), true},
		"no handshake in the connector": {sim.overdueResult(&entry{lane: &sim.light}, ""), true},
		"no answer to ARP":              {dialResult(syscall.EHOSTUNREACH), true},
		"a refusal":                     {dialResult(syscall.ECONNREFUSED), false},
		"a slow answer":                 {exchangeResult(os.ErrDeadlineExceeded, "the answer"), false},
		"no datagram":                   {datagramResult(os.ErrDeadlineExceeded), false},
		"an abandoned check":            {sim.overdueResult(&entry{lane: &sim.heavy}, ""), false},
	} {
		if c.result.Outcome != Fail || c.result.Silent != c.silent {
			t.Errorf("%s: %+v, want a failure with Silent %v", name, c.result, c.silent)
		}
	}
}

func TestVerdictIsSilentAfterFallChecksWithoutAnAnswer(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.assign(target("a"))
	results := map[rune]Result{'s': silence(ReasonTimeout, ""), 'f': failure(ReasonTimeout, ""), '?': {Outcome: Moot}}
	const checks = "fffsfsss?sf"
	const silent = "-------SSS-"
	for i, check := range checks {
		sim.check("a", results[check])
		v := sim.verdicts()[0]
		if want := silent[i] == 'S'; v.Silent != want {
			t.Errorf("after %s: %+v, want Silent %v", checks[:i+1], v, want)
		}
	}
}

func TestMachineThatAnswersOneCheckIsNotSilent(t *testing.T) {
	silent := Verdict{Status: Down, Silent: true}
	if v := All([]Verdict{silent, {Status: Up}}); v.Silent {
		t.Errorf("with one answer: %+v", v)
	}
	if v := All([]Verdict{silent, silent}); !v.Silent {
		t.Errorf("without an answer: %+v", v)
	}
}

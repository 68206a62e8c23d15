package lab

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestStepsOfTheExampleAreLegal(t *testing.T) {
	testenv.HostOnly(t) // the guest has no such file
	text, err := os.ReadFile("../../etc/lab/failover.toml")
	if err != nil {
		t.Fatal(err)
	}
	spec, err := ParseSpec(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if len(spec.Steps) != 9 {
		t.Fatalf("%d steps, want 9", len(spec.Steps))
	}
	if got := spec.Steps[0].String(); got != "kill the speaker of d1" {
		t.Errorf("first step = %q, want kill the speaker of d1", got)
	}
	if got := spec.Steps[0].Span(); got != 3*time.Second {
		t.Errorf("time of a step that names none = %v, want 3s", got)
	}
	if got := spec.Steps[5].Span(); got != 5*time.Second {
		t.Errorf("time of the sixth step = %v, want 5s", got)
	}
}

func TestStepErrorsNameLegalValues(t *testing.T) {
	tests := []struct{ do, extraLine, want string }{
		{"explode", "", `step 1 (explode): do = "explode": must be one of close, crash, cut, failback, failover, heal,`},
		{"stop", "", `node = "": must be one of d1, d2`},
		{"stop", `node = "rs1"`, `node = "rs1": must be one of d1, d2`},
		{"close", `node = "d1"`, `node = "d1": must be one of rs1, rs2`},
		{"cut", `node = "router"`, `node = "router": must be one of d1, d2, rs1, rs2`},
		{"kill", `node = "d1"`, `process = "": must be one of supervisor, speaker, director, checker`},
		{"heal", `node = "d1"`, `node = "d1": heal concerns the whole cluster`},
		{"heal", `process = "speaker"`, `process = "speaker": heal does not affect single processes`},
		{"wait", `for = "11m"`, `for = 11m0s: must be 0s to 10m0s`},
		{"wait", `until = "tomorrow"`, `step.until: unknown key (allowed: do, node, process, for)`},
	}
	for _, test := range tests {
		text := fmt.Sprintf("[[step]]\ndo = %q\n%s", test.do, test.extraLine)
		_, err := ParseSpec(text)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: %v, want an error with %q", text, err, test.want)
		}
	}
}

func TestEveryVerbHasATarget(t *testing.T) {
	spec := DefaultSpec(ForwardDR)
	for verb, to := range verbs {
		step := Step{Do: verb}
		switch to {
		case onProcess:
			step.Node = "d1"
			step.Process = "speaker"
		case onDirector, onMachine:
			step.Node = "d2"
		case onReal:
			step.Node = "rs1"
		}
		if errs := step.validate(spec, 1); len(errs) > 0 {
			t.Errorf("%s: %v", step, errs)
		}
	}
}

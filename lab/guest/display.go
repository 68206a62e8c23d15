package guest

import (
	"fmt"
	"os"
)

// passedOn lists the host's environment variables that are passed on to programs in the guest.
var passedOn = [...]string{"TERM", "COLORTERM", "NO_COLOR", "CLICOLOR_FORCE", "LANG", "TZ", "GOTRACEBACK", "GODEBUG"}

// Environment returns the variables of this process that affect output, for Options.Env.
func Environment() []string {
	var env []string
	for _, key := range passedOn {
		if value, ok := os.LookupEnv(key); ok {
			env = append(env, key+"="+value)
		}
	}
	return env
}

// Progress is called at the beginning of each step of the preparation, which can take minutes:
// "downloading linux-image-…". It may be nil.
type Progress func(step string)

func (p Progress) begin(step string) {
	if p != nil {
		p(step)
	}
}

// ShowProgress is a Progress that writes a line to standard error.
func ShowProgress(step string) { fmt.Fprintln(os.Stderr, "guest:", step) }

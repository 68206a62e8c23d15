package guest

import (
	"os"

	"golang.org/x/term"
)

// inheritedVariables lists the host's environment variables that are passed on to programs in the VM.
var inheritedVariables = [...]string{
	"TERM", "COLORTERM", "NO_COLOR", "CLICOLOR_FORCE", "LANG", "TZ", "GOTRACEBACK", "GODEBUG",
}

// Environment returns the variables of this process that affect output, for Options.Env.
func Environment() []string {
	var env []string
	for _, key := range inheritedVariables {
		if value, ok := os.LookupEnv(key); ok {
			env = append(env, key+"="+value)
		}
	}
	return env
}

// TerminalOf returns the size of the terminal f, for Options.Terminal. It returns nil if f is not a terminal.
func TerminalOf(f *os.File) *Terminal {
	columns, rows, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return nil
	}
	return &Terminal{Columns: uint16(columns), Rows: uint16(rows)}
}

// Progress is called at the beginning of each step of the preparation, which can take minutes:
// "downloading linux-image-…". RunAll repeats a long step every 30 seconds, as "still downloading …". It may be nil.
type Progress func(step string)

func (p Progress) begin(step string) {
	if p != nil {
		p(step)
	}
}

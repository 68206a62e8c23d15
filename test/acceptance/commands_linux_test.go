package acceptance

import (
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// command returns the action that runs one command.
func (c *cell) command(h *host, script string) func() { return func() { c.run(h, script) } }

// run runs a command of the current step, which must succeed.
func (c *cell) run(h *host, script string) {
	_, err := c.attempt(h, script)
	c.expectSuccess(err)
}

// attempt runs a command of the current step.
func (c *cell) attempt(h *host, script string) (output string, err error) {
	output, err = h.Try(script)
	if output != "" {
		c.step.Output += output + "\n"
	}
	return output, err
}

// expectSuccess notes an error of the current step.
func (c *cell) expectSuccess(err error) {
	if err != nil {
		c.step.Err = err.Error()
	}
}

// expectRefusal runs a command that must end with an exit status of the manual, and name the reason.
func (c *cell) expectRefusal(h *host, script string, status int, reason string) {
	output, err := c.attempt(h, script)
	panicked := strings.Contains(output, "\ngoroutine ") // its exit status is 2
	if testsite.ExitStatus(err) != status || !strings.Contains(output, reason) || panicked {
		const text = "%s ends with %d, want a refusal with %d that names %q"
		c.step.Omission = fmt.Sprintf(text, script, testsite.ExitStatus(err), status, reason)
	}
}

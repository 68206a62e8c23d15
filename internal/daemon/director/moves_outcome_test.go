package director

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// outcome is what an event means for clients. Only the fields advice and failed come from haldir.
type outcome struct {
	holder   string // who has the address in the end
	moves    int
	unserved time.Duration
	lasting  bool      // clients are still unserved in the end
	needless bool      // although a machine could serve them
	state    pairState // only if that is so
	advice   string    // the command that the status names then
	failed   bool      // a command was refused, or undone
	worsened bool      // the address has left a machine that could serve for one that could not
	dropped  bool      // during planned work, no machine had the address
}

// The words of a record.
const (
	needlessText = "STILL, beside a node that could serve"
	lastingText  = "still"
	adviceText   = "; the status names "
	failedText   = " (the command fails)"
	worsenedText = " (moves to a WORSE node)"
	droppedText  = " (NOBODY has it for a time)"
)

func (o outcome) String() string {
	text := "-"
	switch {
	case o.needless:
		text = needlessText + " " + o.state.String() + phrase.IfSet(adviceText+"%s", o.advice)
	case o.lasting:
		text = lastingText
	case o.unserved > 0:
		text = fmt.Sprintf("%.1f s", o.unserved.Seconds())
	}
	if o.failed {
		text += failedText
	}
	if o.worsened {
		text += worsenedText
	}
	if o.dropped {
		text += droppedText
	}
	return fmt.Sprintf("%-7s %5d  %s", o.holder, o.moves, text)
}

// movingCommand matches the commands that move the address, or let another node take it.
var movingCommand = regexp.MustCompile(`haldir (failover|failback|maintenance off)`)

// parseResult reads the result of a story from its line.
func parseResult(line string) (between string, o outcome) {
	var seconds float64
	_, _ = fmt.Sscanf(line, "%s %s %d %f s", &between, &o.holder, &o.moves, &seconds) // the seconds may be missing
	o.unserved = time.Duration(seconds * float64(time.Second))
	o.needless = strings.Contains(line, needlessText)
	o.lasting = o.needless || strings.Contains(line, lastingText)
	o.state = parsePairState(line)
	o.advice = movingCommand.FindString(line)
	o.failed = strings.Contains(line, failedText)
	o.worsened = strings.Contains(line, worsenedText)
	o.dropped = strings.Contains(line, droppedText)
	return between, o
}

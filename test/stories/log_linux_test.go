package stories

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
)

// logReader reads the log of a node from its beginning to its end.
type logReader struct {
	*pair
	node *lab.Node
	read int // the length of the part that awaitMatch has passed
}

func (r *logReader) text() string {
	text, err := os.ReadFile(r.node.LogPath("haldir"))
	r.must(err)
	return string(text)
}

// awaitMatch waits for a further line that matches a regular expression.
func (r *logReader) awaitMatch(format string, args ...any) {
	r.t.Helper()
	pattern := regexp.MustCompile(fmt.Sprintf(format, args...))
	r.await(r.node.Name+" to log "+pattern.String(), func(context.Context) error {
		unread := r.text()[r.read:]
		found := pattern.FindStringIndex(unread)
		if found == nil {
			return fmt.Errorf("its log has no such line after offset %d", r.read)
		}
		r.read += found[1] // the end of the match
		return nil
	})
}

// Planned steps are information. A failure is a warning with the address, the node and the cause, on both nodes. An
// outage is an error.
func TestLogWarnsOnlyOfFailures(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Interval = 400 * time.Millisecond // a busy machine must not cause a takeover
	spec.Lab.Extra = fmt.Sprintf(`track = [{ check = { port = %d }, every = "300ms" }]`, lab.ServicePort)
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")}
	d1 := &logReader{pair: p, node: p.d1}
	d2 := &logReader{pair: p, node: p.d2}
	do := func(n *lab.Node, what string) {
		t.Helper()
		step := lab.Step{Do: what, Node: n.Name}
		ctx := timeoutContext(t, patience)
		p.must(c.Perform(ctx, step))
	}
	awaitLine := func(r *logReader, level, message, rest string) {
		t.Helper()
		r.awaitMatch(`level=%s msg="?%s"? process=director address=%s router=lab node=%s %s`,
			level, message, spec.VIP(), r.node.Name, rest)
	}

	p.mustFinish(c.Start)
	awaitLine(d1, "INFO", "verdict", "state=ok")
	awaitLine(d2, "INFO", "verdict", "state=ok")
	do(p.d1, "reload")
	do(p.d1, "failover")
	awaitLine(d1, "INFO", "handed over", `to=d2 cause="handed over on request"`)
	awaitLine(d2, "INFO", "became master", `from=d1 cause="d1 handed over"`)
	do(p.d1, "failback")
	awaitLine(d2, "INFO", "handed over", `to=d1`)
	do(p.d1, "stop")
	awaitLine(d2, "INFO", "became master", `from=d1 cause="haldir was stopped on d1"`)
	awaitLine(d2, "INFO", "verdict", `state="not redundant"`)
	do(p.d1, "start")
	awaitLine(d1, "INFO", "became master", `from=d2 cause="d2 has a lower priority"`)
	awaitLine(d2, "INFO", "verdict", "state=ok")
	// Whether the machine grants real-time scheduling does not depend on the pair.
	for text := range strings.Lines(d1.text() + d2.text()) {
		harmless := strings.Contains(text, "level=INFO") || strings.Contains(text, "real-time scheduling refused")
		if !harmless {
			t.Errorf("a correct pair has logged %s", text)
		}
	}

	tracker := fmt.Sprintf("tcp 127.0.0.1:%d", lab.ServicePort)
	do(p.d1, "close")
	awaitLine(d1, "WARN", "tracker is down", `tracker="`+tracker+`" cause="connection refused`)
	awaitLine(d1, "WARN", "gave up the master role", `to=d2 cause="`+tracker+` is down \(connection refused`)
	awaitLine(d2, "WARN", "took over", `from=d1 cause="on d1, `+tracker+` is down \(connection refused\)"`)
	awaitLine(d2, "WARN", "verdict", `state="not redundant"`)
	do(p.d2, "close")
	awaitLine(d2, "ERROR", "verdict", `state="not served"`)
	do(p.d1, "open")
	do(p.d2, "open")
	awaitLine(d2, "INFO", "verdict", "state=ok")
	p.awaitState(p.d1, "master")
	p.awaitState(p.d2, "backup")

	do(p.d1, "crash")
	awaitLine(d2, "WARN", "took over", `from=d1 cause="no advert of d1 arrived for 1.2\d*s"`)
	if testing.Verbose() {
		printLogs(t, c)
	}
}

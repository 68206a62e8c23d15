package doctor

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/gob"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

// lookVariable makes this binary observe the segment, as the variable describes. That takes many threads, so it needs
// a process whose threads are all in the other namespace.
const lookVariable = "HALDIR_TEST_LOOK"

// lookForParent observes the segment. It writes startMark when it starts, and then the result.
func lookForParent(encoded string) int {
	var want facts.Look
	text := base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded))
	if err := gob.NewDecoder(text).Decode(&want); err != nil {
		println("reading what to look at:", err.Error())
		return 1
	}
	if _, err := os.Stdout.Write([]byte{startMark}); err != nil {
		return 1
	}
	seen := facts.LookAround(context.Background(), want)
	if err := gob.NewEncoder(os.Stdout).Encode(seen); err != nil {
		println("telling what was seen:", err.Error())
		return 1
	}
	return 0
}

const startMark = '>'

// lookAround observes the segment in the ward's namespace, with a process of its own. In the meantime it calls
// meanwhile with that process, unless meanwhile is nil.
func (w *ward) lookAround(want facts.Look, meanwhile func(*os.Process)) *facts.Segment {
	w.t.Helper()
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(want); err != nil {
		w.t.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe")
	value := base64.StdEncoding.EncodeToString(encoded.Bytes())
	cmd.Env = append(os.Environ(), lookVariable+"="+value)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	w.do(cmd.Start)
	if _, err := io.ReadFull(out, make([]byte, 1)); err != nil {
		w.t.Fatalf("waiting for the look to begin: %v", err)
	}
	if meanwhile != nil {
		meanwhile(cmd.Process)
	}
	var seen facts.Segment
	if err := gob.NewDecoder(out).Decode(&seen); err != nil {
		w.t.Errorf("reading the captured packets: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		w.t.Errorf("looking around: %v", err)
	}
	if seen.Untraced != "" {
		w.t.Errorf("not all packets were traced: %s", seen.Untraced)
	}
	for _, u := range seen.Unknown {
		w.t.Errorf("unknown: %s: %s", u.What, u.Reason)
	}
	return &seen
}

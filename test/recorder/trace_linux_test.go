//go:build machines

package recorder

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// trace reads the output of strace, which shows the messages of a program without changing that program.
type trace struct {
	path      string
	offset    int64    // of the first unread line
	arguments []string // the strings in all system calls so far
}

// command returns a command that runs a program with this trace. Signals still go to the program itself.
func (t *trace) command(program string) string {
	return "strace --daemonize --follow-forks --seccomp-bpf --trace=write,sendmsg,execve --signal=none " +
		"--abbrev=!execve -xx --string-limit=65536 --output=" + t.path + " " + program
}

// read returns the strings that the program has written, sent, or passed to another program.
func (t *trace) read(tb testing.TB) []string {
	file, err := os.Open(t.path)
	if errors.Is(err, os.ErrNotExist) { // strace is still starting
		return nil
	}
	testenv.Must(tb, err)
	defer file.Close()
	_, err = file.Seek(t.offset, io.SeekStart)
	testenv.Must(tb, err)
	lines := bufio.NewReader(file)
	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return t.arguments
		}
		testenv.Must(tb, err)
		t.offset += int64(len(line))
		parts := strings.Split(line, `"`) // -xx escapes each byte, so every second part is a string
		for i := 1; i < len(parts); i += 2 {
			argument, err := strconv.Unquote(`"` + parts[i] + `"`)
			testenv.Must(tb, err)
			t.arguments = append(t.arguments, argument)
		}
	}
}

// processMessages returns the messages between the processes of the node. Each must fit into one record.
func (n *node) processMessages() (messages []string) {
	const headerSize = 12 // see internal/supervisor/fragment.go
	for _, record := range n.trace.read(n.pair) {
		if strings.Index(record, `{"kind":`) == headerSize {
			messages = append(messages, record[headerSize:])
		}
	}
	return messages
}

// peerMessages returns the messages to the other director, with one line for each datagram. It omits those of earlier
// configurations, because the tests compare each digest with the recorded configuration.
func (n *node) peerMessages() (messages []string) {
	var pages []string
	var config string
	for _, datagram := range n.trace.read(n.pair) {
		if !strings.Contains(datagram, `"pages":`) {
			continue
		}
		var header struct {
			Page, Pages int
			Config      string
		}
		testenv.Must(n.pair, json.Unmarshal([]byte(datagram), &header))
		if header.Config != config {
			config = header.Config
			messages = nil
		}
		if header.Page == 0 {
			pages = nil
		}
		pages = append(pages, datagram)
		if len(pages) == header.Pages {
			messages = append(messages, strings.Join(pages, "\n"))
		}
	}
	return messages
}

// execState returns the state that the supervisor has passed to the new program in an upgrade.
func (n *node) execState() string {
	for _, variable := range n.trace.read(n.pair) {
		if state, found := strings.CutPrefix(variable, "HALDIR_HERITAGE="); found {
			return state + "\n"
		}
	}
	n.pair.Fatalf("the supervisor of %s was not upgraded", n.Name)
	return ""
}

// sample returns the last message, and each one that has a feature for the first time in its kind.
func sample(tb testing.TB, messages []string) (kept []string) {
	seen := make(map[string]bool)
	for i, message := range messages {
		before := len(seen)
		for line := range strings.Lines(message) {
			var fields map[string]any
			testenv.Must(tb, json.Unmarshal([]byte(line), &fields))
			kind, _ := fields["kind"].(string) // empty for a datagram
			addFeatures(seen, kind, fields)
		}
		if len(seen) > before || i == len(messages)-1 {
			kept = append(kept, message)
		}
	}
	return kept
}

// enumerations are the fields whose values are part of the format.
var enumerations = []string{"kind", "state", "status", "reason", "trackers"}

// addFeatures adds the paths of all fields in a JSON value to a set, and the values of enumerations.
func addFeatures(set map[string]bool, path string, value any) {
	set[path] = true
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			addFeatures(set, path, element)
		}
	case map[string]any:
		for key, field := range value {
			addFeatures(set, path+"."+key, field)
			if word, ok := field.(string); ok && slices.Contains(enumerations, key) {
				set[fmt.Sprintf("%s.%s=%s", path, key, word)] = true
			}
		}
	}
}

package keepalived

import (
	"regexp"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// The words with which a line of a script starts or stops a server. A restart or another signal is neither.
var (
	startWord = lazyregexp.New(`\bstart\b`)
	stopWord  = lazyregexp.New(`\b(?:stop|quit)\b|\b(?:p?kill|killall)\s+(?:[^-\s]|-(?:9|15|KILL|TERM|f|x)\s)`)
)

// reportMasterOnly adds a note for each tracked process that the notifications seem to run only on the master. haldir
// expects such a process on the backup too.
func (t *translator) reportMasterOnly() {
	var trackers []*tracker
	var tables []*block
	for _, r := range t.routers {
		trackers = append(trackers, r.track...)
		tables = append(tables, r.tables...)
	}
	for _, g := range t.groups {
		trackers = append(trackers, g.track...)
		tables = append(tables, g.tables...)
	}
	asMaster := t.hookCode(tables, "master")
	asBackup := t.hookCode(tables, "backup")
	inAnyRole := t.hookCode(tables, "any")

	for _, tr := range trackers {
		if tr.process == "" {
			continue
		}
		stopped := countLines(asBackup+inAnyRole, tr.process, stopWord()) > 0
		// A program for all roles that starts the process in two places does so on the backup too.
		startedByMaster := countLines(asMaster, tr.process, startWord()) > 0 ||
			countLines(inAnyRole, tr.process, startWord()) == 1
		startedByBackup := countLines(asBackup, tr.process, startWord()) > 0
		if stopped || (startedByMaster && !startedByBackup) {
			t.notes.todo(tr.Place, tr.process,
				`is tracked, and a notify program starts or stops it. If it runs only on the master, the status would `+
					`always be "Not redundant": remove the tracker, and let the key units run it (docs/units.md)`)
		}
	}
}

// hookCode returns the commands under one key of the notify tables, and their scripts without comments.
func (t *translator) hookCode(tables []*block, key string) string {
	var code strings.Builder
	seen := map[string]bool{}
	for _, table := range tables {
		hook := table.item(key)
		if hook == nil || hook.command == nil {
			continue
		}
		command := strings.Join(hook.command, " ")
		if seen[command] {
			continue
		}
		seen[command] = true
		script := t.read(scriptOf(hook.command))
		code.WriteString(command + "\n")
		code.Write(comments().ReplaceAll(script, nil))
		code.WriteString("\n")
	}
	return code.String()
}

// countLines returns how many lines of the code have both the name of a process and a verb.
func countLines(code, process string, verb *regexp.Regexp) (n int) {
	for line := range strings.Lines(code) {
		if strings.Contains(line, process) && verb.MatchString(line) {
			n++
		}
	}
	return n
}

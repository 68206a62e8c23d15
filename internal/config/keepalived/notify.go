package keepalived

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// hook pairs a keepalived statement that names a program with the matching key of a notify table. The field line is nil
// if there is no such statement.
type hook struct {
	key  string
	line *statement
}

// notify translates the programs that keepalived runs when an instance or a group changes its state.
func (t *translator) notify(s *statement, b *block, head string) {
	// keepalived uses only the first line with a keyword.
	first := func(keyword string) *statement {
		if lines := s.all(keyword); len(lines) > 0 {
			return lines[0]
		}
		return nil
	}
	t.hooks(s.Place, b, head,
		hook{"master", first("notify_master")},
		hook{"backup", first("notify_backup")},
		hook{"fault", first("notify_fault")},
		hook{"stop", first("notify_stop")},
		hook{"any", first("notify")},
	)
}

// hooks adds a notify table.
func (t *translator) hooks(at Place, b *block, head string, all ...hook) {
	table := newBlock(at, head)
	for _, h := range all {
		words := t.commandOf(h.line)
		if len(words) == 0 {
			continue
		}
		if runAs := h.line.arg(1); runAs != "" && t.isUnknownUser(runAs) {
			t.notes.todo(h.line.Place, h.line.text(),
				"keepalived reads %s as a user, which this machine does not have, and does not run the program: "+
					"quote a command with its arguments", shorten(runAs))
			continue
		}
		runAs := t.user(h.line, 1)
		words = t.runnable(h.line, words, runAs)
		if words == nil {
			continue
		}

		script := t.read(words[0])
		stops := hasStop(words, script)
		becomesTracker := h.key == "quorum_lost" || h.key == "real_down"
		if stops && !becomesTracker {
			t.notes.todo(h.line.Place, path.Base(words[0]),
				"stops keepalived, which no longer moves the addresses: to move them, use a tracker")
		}

		table.Place = h.line.Place
		program := table.set(h.line.Place, h.key, quoteList(words))
		program.command = words
		program.user = runAs
	}
	if len(table.items) == 0 {
		return
	}
	table.text(table.Place, "user", "")
	shareUser(table)
	timeout := table.text(table.Place, "timeout", "0s")
	timeout.comment = "no limit, as in keepalived"
	b.tables = append(b.tables, table)
}

// isUnknownUser reports whether this machine is one of the nodes, and has no such user.
func (t *translator) isUnknownUser(name string) bool { return t.onNode && !t.hasUser(name) }

// mergeHooks combines the notifications that the same router, group or service has on each of the nodes. Each node
// keeps its own programs. The parameter perNode has one table for each of the nodes, which loses its notify table.
func (b *block) mergeHooks(perNode []*block, nodes []string) {
	notifyTable := func(o *block) *block { return firstOf(o.tables, (*block).isNotifyTable) }
	tables := slicesx.Map(perNode, notifyTable)
	firstTable := cmp.Or(tables...) // the first that is not nil
	if firstTable == nil {
		return
	}
	for i, o := range perNode {
		o.tables = slices.DeleteFunc(o.tables, (*block).isNotifyTable)
		if tables[i] == nil {
			tables[i] = &block{}
		}
	}

	shareUser(tables...)
	merged := b.table(firstTable.Place, firstTable.head)
	items := slicesx.Map(tables, func(t *block) []*item { return t.items })
	for _, it := range slices.Concat(items...) {
		if merged.item(it.key) != nil {
			continue
		}
		merged.items = append(merged.items, it)
		if it.command == nil {
			continue // user or timeout
		}
		commands := make([][]string, len(perNode))
		differ := false
		for i, table := range tables {
			if theirs := table.item(it.key); theirs != nil {
				commands[i] = theirs.command
			}
			if !slices.Equal(commands[i], it.command) {
				differ = true
			}
		}
		if differ {
			script := perNodeScript(nodes, commands)
			it.values = []string{quoteList(script)}
		}
	}
}

// isNotifyTable reports whether b is a table such as [vrrp.notify].
func (b *block) isNotifyTable() bool { return strings.HasSuffix(b.head, ".notify]") }

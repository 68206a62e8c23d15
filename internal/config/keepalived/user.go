package keepalived

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/script"
)

// This file makes sure that no script gets more privileges than keepalived gave it.

const (
	rootUser = "root"
	// defaultUser is the user that keepalived runs scripts as, unless the config names another.
	defaultUser = "keepalived_script"
)

// user returns the user that runs a script: the argument i of a statement, or else the user for all scripts,
// or else keepalived_script if it exists, or else root. A group may follow the user. With enable_script_security,
// keepalived never falls back to root.
func (t *translator) user(s *statement, i int) string {
	if s.arg(i) == "" {
		s = t.global.get("script_user")
		i = 0
	}
	if name := s.arg(i); name != "" {
		if group := s.arg(i + 1); group != "" && group != name {
			t.notes.todo(s.Place, group,
				"haldir runs a program with the groups of its user: if the program needs this group, add %s to it",
				shorten(name))
		}
		t.reportGroups(s.Place, name)
		return name
	}
	if t.hasUser(defaultUser) {
		t.reportGroups(Place{File: t.Name}, defaultUser)
		return defaultUser
	}
	if security := t.scriptSecurity(); security != nil {
		if !t.onNode {
			t.notes.todo(security.Place, security.name,
				"without script_user, keepalived runs scripts as %s, and so does haldir. "+
					"If the nodes have no such user, they never ran: remove them, or set user", defaultUser)
		}
		return defaultUser
	}
	if !t.onNode {
		t.notes.todo(Place{File: t.Name}, "script_user",
			"is not set, so scripts run as root: "+
				"if the nodes have a user %s, set user, because keepalived runs them as that user", defaultUser)
	}
	return rootUser
}

func (t *translator) hasUser(name string) bool {
	users, _ := fs.ReadFile(t.files, "etc/passwd")
	lines := "\n" + string(users) // so that the first line begins like the others
	return strings.Contains(lines, "\n"+name+":")
}

// reportGroups adds a note if a user has supplementary groups on this machine, which keepalived drops by default.
func (t *translator) reportGroups(at Place, user string) {
	if user == rootUser || t.global.get("set_supplementary_groups").isOn() {
		return
	}
	groups, _ := fs.ReadFile(t.files, "etc/group")
	for line := range strings.Lines(string(groups)) {
		fields := strings.Split(strings.TrimSpace(line), ":") // name, password, ID and members
		if len(fields) == 4 && fields[0] != user && slices.Contains(strings.Split(fields[3], ","), user) {
			t.notes.todo(at, "group "+fields[0],
				"haldir gives a script all the groups of its user, %s, while keepalived only gave it one: "+
					"if the script mustn't have this group, set another user", shorten(user))
		}
	}
}

// scriptSecurity returns the line enable_script_security, or nil.
func (t *translator) scriptSecurity() *statement { return t.global.get("enable_script_security") }

// isDisabled reports whether enable_script_security keeps keepalived from running a program, and adds a note if so.
// Only the node itself can tell.
func (t *translator) isDisabled(line *statement, program, user string) bool {
	if t.scriptSecurity() == nil {
		return false
	}
	if user == defaultUser && t.isUnknownUser(user) {
		t.notes.todo(line.Place, line.name,
			"was left out, because keepalived doesn't run it: there's no user %s, and enable_script_security "+
				"forbids falling back to root. To run it, set script_user and import again", user)
		return true
	}
	if user != rootUser || t.Refused == nil || !isOriginal(t.Path) {
		return false
	}
	err := t.Refused([]string{program}, user)
	if !errors.Is(err, script.ErrUnsafe) {
		return false
	}
	t.notes.todo(line.Place, line.name,
		"was left out, because enable_script_security forbids running it as root: %v. "+
			"To run it, fix that and import again", err)
	return true
}

// commonUser returns the user for a setting that has to serve commands with these users: theirs if they agree, and
// otherwise root, from which asUser can switch. An empty name stands for a command that works as any user.
func commonUser(users []string) string {
	common := ""
	for _, user := range users {
		switch {
		case user == "" || user == common:
		case common == "":
			common = user
		default:
			return rootUser
		}
	}
	return common
}

// asUser returns a command that runs as user, although haldir starts it as starter.
func asUser(command []string, user, starter string) []string {
	if command == nil || user == "" || user == starter {
		return command
	}
	return slices.Concat([]string{"/sbin/runuser", "-u", user, "--"}, command)
}

// shareUser gives the notify tables the same user, while each of their programs keeps running as its own.
func shareUser(tables ...*block) {
	var users []string
	for _, table := range tables {
		for _, it := range table.items {
			users = append(users, it.user)
		}
	}
	common := commonUser(users)
	for _, table := range tables {
		for _, it := range table.items {
			switch {
			case it.key == "user":
				it.values = []string{quote(common)}
			case it.command != nil:
				it.command = asUser(it.command, it.user, common)
				it.user = common
				it.values = []string{quoteList(it.command)}
			}
		}
	}
}

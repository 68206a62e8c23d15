package keepalived

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// stopCommand matches commands that stop keepalived.
var stopCommand = lazyregexp.New(`\b(?:` +
	`systemctl\s+(?:-\S+\s+)*stop\s+keepalived|` +
	`service\s+keepalived\s+stop|` +
	`init\.d/keepalived\s+stop|` +
	`(?:killall|pkill)\s+(?:-\S+\s+)*keepalived|` +
	`kill\s.*keepalived)`)

// comments matches the comments of a script.
var comments = lazyregexp.New(`(?m)^\s*#.*$`)

// stopsKeepalived reports whether the command in a statement, or the script that it runs, stops
// keepalived, so that the other node takes over.
func (t *translator) stopsKeepalived(line *statement) bool {
	words := line.command()
	if len(words) == 0 {
		return false
	}
	script := scriptOf(words)
	text := t.read(script)
	isCustom := path.IsAbs(script) && !slices.Contains(searchPath, path.Dir(script))
	if text == nil && isCustom {
		t.notes.todo(line.Place, path.Base(script),
			"could not be read here: if it stops keepalived, import the file on its node, "+
				"or copy the script next to it")
	}
	return hasStop(words, text)
}

// scriptOf returns the file that a command runs: its program, or the argument of a shell.
func scriptOf(command []string) string {
	hasFileArgument := len(command) > 1 && !strings.HasPrefix(command[1], "-")
	if isShell(command[0]) && hasFileArgument {
		return command[1]
	}
	return command[0]
}

// hasStop reports whether a command, or the text of its script, stops keepalived.
func hasStop(command []string, script []byte) bool {
	if stopCommand().MatchString(strings.Join(command, " ")) {
		return true
	}
	code := comments().ReplaceAll(script, nil)
	return stopCommand().Match(code)
}

// read returns the content of a file of the node, or nil if it is not on this machine.
func (t *translator) read(name string) []byte {
	const maxSize = 1 << 20
	for _, candidate := range []string{locate(t.Path, name), name} {
		info, err := fs.Stat(t.files, fsPath(candidate))
		isFile := err == nil && info.Mode().IsRegular()
		if isFile && info.Size() <= maxSize {
			data, _ := fs.ReadFile(t.files, fsPath(candidate))
			return data
		}
	}
	return nil
}

// searchPath is where keepalived looks for programs without a path.
var searchPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// commandOf returns the command in a line, or nil if keepalived doesn't run it. The line may be nil.
func (t *translator) commandOf(line *statement) []string {
	if _, complete := command(line.arg(0)); !complete {
		t.notes.todo(line.Place, line.text(),
			"the command has an unpaired quotation mark or ends with a backslash, so keepalived ignores it")
	}
	takesUser := line != nil && line.name != "script" && line.name != "misc_path"
	if line != nil && !takesUser && len(line.args) > 1 {
		t.notes.todo(line.Place, line.text(),
			"keepalived ignores everything after the first word, so that was left out: "+
				"to pass arguments, put the whole command in double quotes, and import again")
	}
	return line.command()
}

// runnable returns a command as keepalived runs it: without a shell, except for "</path". It returns nil
// if keepalived ignores the command because there is no such program, or because it forbids running it.
func (t *translator) runnable(line *statement, words []string, user string) []string {
	text := strings.Join(line.args, " ")
	if openTest().MatchString(text) {
		return []string{"/bin/sh", "-c", text}
	}
	if needsShell(text) { // bash is the sh of RHEL 7, and dash misreads [[ and &>
		t.notes.urgent(line.Place, text,
			"needs a shell, which keepalived 1 used, but keepalived 2 and haldir do not: "+
				`write it as "/bin/bash -c 'COMMAND'", and import again`)
	}
	program := words[0]
	if !path.IsAbs(program) {
		hasProgram := func(dir string) bool { return t.isExecutable(path.Join(dir, program)) }
		dir, found := slicesx.Find(searchPath, hasProgram)
		mayBeOnOtherNode := !isOriginal(t.Path) && programName().MatchString(program)
		switch {
		case found:
			program = path.Join(dir, program)
		case mayBeOnOtherNode:
			return append([]string{"/usr/bin/env"}, words...)
		default:
			program = ""
		}
	}
	mayExist := program != ""
	if mayExist && isOriginal(t.Path) {
		mayExist = t.isExecutable(program)
	}
	if !mayExist {
		t.notes.todo(line.Place, words[0],
			"there is no such program, so keepalived ignores the line, and it was left out")
		return nil
	}
	words = append([]string{program}, words[1:]...)
	if t.isDisabled(line, program, user) {
		return nil
	}
	if t.Refused != nil && isOriginal(t.Path) {
		err := t.Refused(words, user)
		switch {
		case err == nil:
		case line.name != "misc_path":
			t.notes.todo(line.Place, line.name, "haldir does not run it: %v", err)
		case user == rootUser:
			t.notes.todo(line.Place, line.name, "haldir runs it as nobody instead of root: %v", err)
		}
	}
	return words
}

var (
	openTest    = lazyregexp.New(`^<\s*/`) // "</path", a command that tests whether a file can be opened
	programName = lazyregexp.New(`^\w[\w.+-]*$`)
)

// shellSyntax matches the words that only a shell understands. Inside a word, most of their characters may belong to a
// pattern or a URL.
var shellSyntax = lazyregexp.New(`(?:^|\s)(?:[|&;<>\x60]|[12]>|\$\(|\[\[\s)|` + // at the start of a word
	`\w[;|]\s|` + // at its end
	`\|e?grep\s|>/`) // inside it

// needsShell reports whether a command has the syntax of a shell outside of quotes.
func needsShell(command string) bool {
	unquoted := inQuotes().ReplaceAllString(command, "text")
	return shellSyntax().MatchString(unquoted)
}

// isExecutable reports whether a file on this machine is an executable program.
func (t *translator) isExecutable(name string) bool {
	info, err := fs.Stat(t.files, fsPath(name))
	if err != nil {
		return false
	}
	const executeBits = 0o111
	return info.Mode().IsRegular() && info.Mode()&executeBits != 0
}

func isShell(name string) bool {
	return slices.Contains([]string{"sh", "bash", "dash", "ash", "ksh", "zsh"}, path.Base(name))
}

// searchedProcess matches the commands that succeed exactly when haldir's process tracker would be up. It limits the
// process name, because names over 15 characters would be truncated, and other characters are special to pgrep.
var searchedProcess = lazyregexp.New(`^(?:\S*/)?(killall -0|pidof|pgrep -x) ([A-Za-z0-9_-]{1,15})$`)

// processOf returns the name of the process that a command looks for, or "". Only root finds the
// processes of all users with killall.
func processOf(words []string, user string) string {
	m := searchedProcess().FindStringSubmatch(strings.Join(words, " "))
	if m == nil {
		return ""
	}
	tool, name := m[1], m[2]
	if tool == "killall -0" && user != rootUser {
		return ""
	}
	return name
}

// reportPidof adds a note if pidof is a link to killall5, as on Debian. keepalived then runs killall5,
// which always fails.
func (t *translator) reportPidof(line *statement, words []string) {
	if path.Base(words[0]) != "pidof" {
		return
	}
	for _, dir := range searchPath {
		link := path.Join(dir, "pidof")
		to, err := fs.ReadLink(t.files, fsPath(link))
		if err == nil && path.Base(to) == "killall5" {
			t.notes.differs(line.Place, "pidof",
				"always fails in keepalived, which runs killall5 instead on this machine: haldir finds the process")
			return
		}
	}
}

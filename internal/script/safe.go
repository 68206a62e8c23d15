package script

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/fileowner"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// ErrUnsafe means that users other than root could replace a program. It is wrapped in other errors.
var ErrUnsafe = errors.New("users other than root can modify it")

// maxLinks is how many symbolic links a path may contain.
const maxLinks = 40

// Bits of a file's permissions.
const (
	ownerExecute  = 0o100
	groupExecute  = 0o010
	othersExecute = 0o001
	anyExecute    = ownerExecute | groupExecute | othersExecute
	groupWrite    = 0o020
	othersWrite   = 0o002
)

// Safe returns nil if only root can change or replace a program. The program must be an executable regular file. That
// file, and every directory and symbolic link on its path, must belong to root and be writable only by root. Otherwise
// the error names the first unsafe component. A sticky directory such as /tmp is not safe, because all users can create
// files there.
func Safe(path string) error {
	resolved, info, err := resolve(path)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s: not a regular file", resolved)
	case info.Mode().Perm()&anyExecute == 0:
		return fmt.Errorf("%s: not executable (mode %04o)", resolved, info.Mode().Perm())
	}
	return nil
}

// interpreters lists programs that run the first file among their arguments.
var interpreters = []string{
	"ash", "bash", "dash", "env", "ksh", "lua", "node", "perl", "php", "python", "ruby", "sh", "tclsh", "zsh",
}

// SafeCommand is Safe for a whole command. If an interpreter runs as root, its script must be as safe as a program, but
// need not be executable. Other arguments name data, which any user may own.
func SafeCommand(args []string, user string) error {
	if len(args) == 0 {
		return nil
	}
	if err := Safe(args[0]); err != nil {
		return err
	}
	if !IsRoot(user) {
		return nil
	}
	name := strings.TrimRight(filepath.Base(args[0]), ".0123456789") // without a version, as in python3.12
	if !slices.Contains(interpreters, name) {
		return nil
	}
	if name == "env" && len(args) > 1 {
		if program, found := inPath(args[1]); found {
			return SafeCommand(slices.Concat([]string{program}, args[2:]), user)
		}
	}
	for i, arg := range args[1:] {
		shortOptions := strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--")
		if shortOptions && strings.HasSuffix(arg, "c") {
			return safeExecs(strings.Join(args[i+2:], "\n"), user) // the next argument is the text of the script
		}
		if !filepath.IsAbs(arg) {
			continue
		}
		info, err := os.Stat(arg)
		isScript := err == nil && info.Mode().IsRegular()
		if isScript {
			_, _, err := resolve(arg) // fails if the script is unsafe
			return err
		}
	}
	return nil
}

// inPath returns the file that env runs for a program name without a directory.
func inPath(name string) (program string, found bool) {
	if strings.Contains(name, "/") {
		return "", false
	}
	for _, dir := range filepath.SplitList(strings.TrimPrefix(pathVariable, "PATH=")) {
		program = filepath.Join(dir, name)
		if info, err := os.Stat(program); err == nil && info.Mode().IsRegular() {
			return program, true
		}
	}
	return "", false
}

// quoted matches a string or an escaped character in a shell script.
const quoted = `'[^']*'|"(?:\\.|[^"\\])*"|\\.`

var (
	// execCommand also matches quoted text, with an empty group, so that an exec inside that text isn't found.
	execCommand = lazyregexp.New(quoted + `|\bexec +((?:` + quoted + `|[^';&|\n])+)`)
	shellWord   = lazyregexp.New(`'[^']*'|\S+`)
)

// safeExecs checks the commands that follow exec in the text of a shell script, which is how an imported config runs a
// different script on each node. A missing program is no error, because it may be meant for another node. An exec
// in quotes doesn't count, because it's meant for a command such as su or ssh, which runs it as someone else.
func safeExecs(text, user string) error {
	for _, match := range execCommand().FindAllStringSubmatch(text, -1) {
		words := shellWord().FindAllString(match[1], -1)
		for i, word := range words {
			words[i] = strings.Trim(word, "'")
		}
		if err := SafeCommand(words, user); errors.Is(err, ErrUnsafe) {
			return err
		}
	}
	return nil
}

// Runnable returns an error if a user does not exist or may not run a program. It ignores a missing
// file, which Safe reports.
func Runnable(program, user string) error {
	runAs, err := lookUp(user)
	if err != nil {
		return err
	}
	if runAs.uid == 0 {
		return nil
	}
	// Check the program, and then each directory above it.
	for current := filepath.Clean(program); ; current = filepath.Dir(current) {
		info, err := os.Stat(current)
		if err != nil {
			return nil
		}
		owner, group := fileowner.Of(info)
		var needed fs.FileMode = othersExecute
		switch {
		case owner == runAs.uid:
			needed = ownerExecute
		case group == runAs.gid || slices.Contains(runAs.groups, group):
			needed = groupExecute
		}
		mode := info.Mode().Perm()
		if mode&needed == 0 {
			return fmt.Errorf("%s: user %s has no permission to enter or execute it (mode %04o)", current, user, mode)
		}
		if current == filepath.Dir(current) { // the topmost directory
			return nil
		}
	}
}

// resolve follows the symbolic links of a path. Its error names the first component that users
// other than root can modify.
func resolve(path string) (current string, info fs.FileInfo, err error) {
	if !filepath.IsAbs(path) {
		return "", nil, fmt.Errorf("%s: not an absolute path", path)
	}
	links := 0
	current = "/"
	rest := components(path)
	for {
		info, err := os.Lstat(current)
		if err != nil {
			return "", nil, fmt.Errorf("%s: %w", current, errors.Unwrap(err)) // without the operation
		}
		if info.Mode()&fs.ModeSymlink != 0 {
			if owner, _ := fileowner.Of(info); owner != 0 {
				return "", nil, fmt.Errorf("%s: %w: the link belongs to user %d", current, ErrUnsafe, owner)
			}
			links++
			if links > maxLinks {
				return "", nil, fmt.Errorf("%s: more than %d symbolic links", path, maxLinks)
			}
			to, err := os.Readlink(current)
			if err != nil {
				return "", nil, fmt.Errorf("%s: %w", current, errors.Unwrap(err))
			}
			if !filepath.IsAbs(to) {
				to = filepath.Dir(current) + "/" + to // filepath.Join would remove ".."
			}
			current = "/"
			rest = append(components(to), rest...)
			continue
		}

		goesUp := len(rest) > 0 && rest[0] == ".." // the only entry of a directory that its writers cannot replace
		if !goesUp {
			if err := safeComponent(current, info); err != nil {
				return "", nil, err
			}
		}
		if len(rest) == 0 {
			return current, info, nil
		}
		if !info.IsDir() {
			return "", nil, fmt.Errorf("%s: not a directory", current)
		}
		current = filepath.Join(current, rest[0])
		rest = rest[1:]
	}
}

// components returns the names in a path. It keeps "..", whose meaning depends on the links before it.
func components(path string) []string {
	names := strings.Split(path, "/")
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || name == "." })
}

// safeComponent returns an error if users other than root can modify one file or directory of a path.
func safeComponent(path string, info fs.FileInfo) error {
	owner, group := fileowner.Of(info)
	mode := info.Mode().Perm()
	switch {
	case owner != 0:
		return fmt.Errorf("%s: %w: it belongs to user %d", path, ErrUnsafe, owner)
	case mode&othersWrite != 0:
		return fmt.Errorf("%s: %w: all users can write there (mode %04o)", path, ErrUnsafe, mode)
	case mode&groupWrite != 0 && group != 0:
		return fmt.Errorf("%s: %w: group %d can write there (mode %04o)", path, ErrUnsafe, group, mode)
	}
	return nil
}

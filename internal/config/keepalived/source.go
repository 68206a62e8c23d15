package keepalived

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// line is a line after the expansion of includes, variables and conditions.
type line struct {
	Place
	text string
}

// The limits of a configuration after the expansion. maxBytes is lower in a fuzz test.
var maxBytes = 32 << 20

const (
	maxLine  = 1 << 16
	maxDepth = 32 // of blocks, of includes, and of variables
)

// reader reads the files of one node.
type reader struct {
	files fs.FS
	node  string // the node name that is compared with the names after @
	notes *notes

	lines      []line            // the result so far
	variables  map[string]string // the values of the variables that are defined so far
	fileStack  []string          // the files that are being read, the outermost first
	conditions map[string]bool   // all node names after @
	bytes      int               // the size of the expansion so far, which maxBytes limits
	openBraces int               // the number of braces that are not closed yet
	overLimit  bool              // a limit was exceeded, so all further lines are skipped
}

// configDir is the directory of keepalived's configuration on a node.
const configDir = "/etc/keepalived"

// isOriginal reports whether a keepalived.conf is the one that keepalived reads on this machine, and not
// a copy from another node.
func isOriginal(conf string) bool { return path.Dir(conf) == configDir }

// locate returns where a file of a node is on this machine. If conf is a copy, either the whole directory was copied
// with it, or the other files are directly next to it.
func locate(conf, name string) string {
	dir := path.Dir(conf)
	if isOriginal(conf) || strings.HasPrefix(name, dir+"/") {
		return name
	}
	if rest, ok := strings.CutPrefix(name, configDir+"/"); ok {
		return path.Join(dir, rest)
	}
	return path.Join(dir, path.Base(name))
}

// read reads the file whose path is name. The parameter shown is the file name to use in messages.
func (r *reader) read(name, shown string) error {
	data, err := readFile(r.files, fsPath(name))
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		err = p.Err // the message already contains the path
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", shown, err)
	}
	r.fileStack = append(r.fileStack, name)
	defer func() { r.fileStack = r.fileStack[:len(r.fileStack)-1] }()

	lines, err := decode(shown, data)
	if err != nil {
		return err
	}
	for i := 0; i < len(lines); i++ {
		at := Place{shown, i + 1}
		text := strings.TrimSpace(uncomment(lines[i]))
		for continues(text) && i+1 < len(lines) {
			i++
			continuation := strings.TrimSpace(uncomment(lines[i]))
			text = strings.TrimSuffix(text, `\`) + "\n" + continuation
		}
		bare := inQuotes().ReplaceAllString(text, "")
		if strings.ContainsFunc(bare, isInvisible) {
			c, _ := slicesx.Find([]rune(bare), isInvisible)
			r.notes.todo(at, text,
				"contains the invisible character %U, which keepalived reads as part of a word: "+
					"replace it by a space or remove it, and import again", c)
		}
		if !isUTF8(text) {
			r.notes.todo(at, text, "contains bytes that aren't UTF-8, which haldir.toml can't hold: "+
				"change this line and any file that it names to UTF-8, and import again")
		}
		if err := r.expand(at, text, 0); err != nil {
			return err
		}
	}
	return nil
}

// maxInput is the size of the largest file that can be imported.
const maxInput = 16 << 20

// errTooLarge means that the input is not read, because it has more than maxInput bytes.
var errTooLarge = fmt.Errorf("larger than %d MiB, which is the limit of the import", maxInput>>20)

// readLimited reads everything, unless that is more than maxInput.
func readLimited(from io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(from, maxInput+1))
	if len(data) > maxInput {
		return nil, errTooLarge
	}
	return data, err
}

// readFile is readLimited for a file.
func readFile(files fs.FS, name string) ([]byte, error) {
	file, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readLimited(file)
}

// isInvisible reports whether a character looks like a space or like nothing, although it separates no words.
func isInvisible(c rune) bool { return c > unicode.MaxASCII && unicode.In(c, unicode.Z, unicode.Cf) }

// fsPath converts a path to the form of fs.FS.
func fsPath(name string) string { return strings.TrimPrefix(path.Clean("/"+name), "/") }

// These match a definition ($NAME=), the use of a variable (${NAME} or $NAME), ${_ENV NAME}, and an include line.
var (
	definition  = lazyregexp.New(`^(?:@\S+\s+)?\$([A-Za-z_][A-Za-z0-9_]*)=`)
	variable    = lazyregexp.New(`\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)(?:\s|$)`)
	environment = lazyregexp.New(`\$\{_ENV\s+([^}\s]+)\s*\}`)
	includeLine = lazyregexp.New(`^include[rmwba]?\s+(\S.*)$`)
)

// expand expands one line to any number of lines, and appends them to r.lines. The parameter depth counts the
// expansions that led to this line.
func (r *reader) expand(at Place, text string, depth int) error {
	if r.overLimit || text == "" {
		return nil
	}
	const lineOverhead = 8 // so that empty lines count too
	r.bytes += lineOverhead + len(text)
	tooLarge := r.bytes > maxBytes || len(text) > maxLine
	if tooLarge || depth > maxDepth {
		r.overLimit = true
		r.notes.todo(at, text, "its variables and includes make the configuration too large: the rest was not read")
		return nil
	}

	expandedLater := strings.HasPrefix(text, "@") || definition().MatchString(text)
	if !expandedLater {
		var err error
		text, err = r.withoutEnvironment(at, text)
		if err != nil {
			return err
		}
	}

	if m := includeLine().FindStringSubmatch(text); m != nil {
		return r.include(at, strings.Trim(m[1], `"'`))
	}
	if rest, ok := strings.CutPrefix(text, "@"); ok {
		return r.expandConditional(at, rest, depth)
	}
	if m := definition().FindStringSubmatch(text); m != nil {
		name := m[1]
		value := strings.TrimPrefix(text, m[0])
		r.variables[name] = strings.TrimSpace(value)
		return nil
	}
	if strings.HasPrefix(text, "~SEQ") || strings.HasPrefix(text, "~LST") {
		return r.repeat(at, text, depth)
	}
	if changed := r.substitute(text); changed != text {
		for part := range strings.SplitSeq(changed, "\n") {
			if err := r.expand(at, strings.TrimSpace(part), depth+1); err != nil {
				return err
			}
		}
		return nil
	}

	r.lines = append(r.lines, line{at, text})
	return r.countBraces(at, text)
}

// expandConditional expands a line that began with @NAME or @^NAME, if it is for this node. The text lacks the @.
func (r *reader) expandConditional(at Place, text string, depth int) error {
	text = strings.ReplaceAll(text, "\t", " ")
	name, guarded, _ := strings.Cut(text, " ")
	name, negated := strings.CutPrefix(name, "^")
	r.conditions[name] = true
	forThisNode := name == r.node
	if negated {
		forThisNode = !forThisNode
	}
	if !forThisNode {
		return nil
	}
	return r.expand(at, strings.TrimSpace(guarded), depth)
}

// countBraces returns an error if a line opens more than maxDepth blocks. No keyword of keepalived is nested that deep.
func (r *reader) countBraces(at Place, text string) error {
	tokens, _ := split(text)
	for _, t := range tokens {
		switch {
		case !t.brace: // an ordinary word
		case t.text == "}":
			r.openBraces = max(r.openBraces-1, 0)
		case r.openBraces == maxDepth:
			return fmt.Errorf("%v: blocks are nested more than %d levels deep: close each { with a }", at, maxDepth)
		default:
			r.openBraces++
		}
	}
	return nil
}

// withoutEnvironment replaces each ${_ENV NAME} by <NAME>, because the environment of keepalived is unknown. That is
// possible in quoted text, which is only copied, and in the line of a key, which is not imported.
func (r *reader) withoutEnvironment(at Place, text string) (string, error) {
	const unknown = "keepalived takes this from its environment, which the import cannot read"
	words := queue(strings.Fields(text))
	if words.peek() != "key" {
		unquoted := inQuotes().ReplaceAllString(text, "")
		if use := environment().FindString(unquoted); use != "" {
			return "", fmt.Errorf(
				"%v: %s: %s: write the value into a copy of the file, and import that", at, shorten(use), unknown)
		}
		for _, m := range environment().FindAllStringSubmatch(text, -1) {
			use, name := m[0], m[1]
			r.notes.todo(at, use, "%s: replace <%s> in the result by the value", unknown, shorten(name))
		}
	}
	return environment().ReplaceAllString(text, "<$1>"), nil
}

// substitute replaces each defined variable once.
func (r *reader) substitute(text string) string {
	return variable().ReplaceAllStringFunc(text, func(use string) string {
		name := strings.Trim(use, "${} \t\n")
		value, ok := r.variables[name]
		if !ok {
			dir := path.Dir(r.currentFile())
			builtIn := map[string]string{
				"_PWD":      "/" + fsPath(dir),
				"_INSTANCE": r.node,
				"_HASH":     "#",
				"_BANG":     "!",
			}
			value, ok = builtIn[name]
			if !ok {
				return use
			}
		}
		if strings.HasPrefix(use, "${") {
			return value
		}
		trimmed := strings.TrimRight(use, " \t\n")
		trailingSpace := use[len(trimmed):]
		return value + trailingSpace
	})
}

// continues reports whether a line is a definition that goes on in the next line.
func continues(line string) bool {
	return definition().MatchString(line) && strings.HasSuffix(line, `\`)
}

// currentFile returns the file that is being read.
func (r *reader) currentFile() string { return r.fileStack[len(r.fileStack)-1] }

// include reads the files that match a pattern.
func (r *reader) include(at Place, pattern string) error {
	mainFile := r.fileStack[0]
	from := r.currentFile()
	located := path.Join(path.Dir(from), pattern)
	if path.IsAbs(pattern) {
		located = locate(mainFile, pattern)
	}

	var names []string
	for _, p := range alternatives(located) {
		found, err := fs.Glob(r.files, fsPath(p))
		if err != nil {
			r.notes.todo(at, pattern, "not a valid pattern of file names, so keepalived ignores the include")
			return nil
		}
		names = append(names, found...)
	}
	if len(names) == 0 {
		dir := path.Dir(located)
		info, err := fs.Stat(r.files, fsPath(dir))
		dirExists := err == nil && info.IsDir()
		dirWasCopied := dirExists && dir != path.Dir(mainFile)
		if isOriginal(mainFile) || dirWasCopied {
			r.notes.todo(at, pattern, "keepalived ignores this include, because there is no such file")
			return nil
		}
		return fmt.Errorf(
			"%v: the included files are missing here (%s): "+
				"copy the whole directory %s of the node, and import the keepalived.conf in the copy",
			at, shorten(pattern), configDir)
	}

	slices.Sort(names)
	absoluteFrom := "/" + fsPath(from)
	fromDir := path.Dir(absoluteFrom) + "/"
	for _, name := range names {
		name = "/" + name
		shown := name
		rest, inFromDir := strings.CutPrefix(name, fromDir)
		if inFromDir && !path.IsAbs(at.File) {
			shown = path.Join(path.Dir(at.File), rest)
		}
		if len(r.fileStack) >= maxDepth {
			r.notes.todo(at, pattern, "includes are nested more than %d levels deep: %s was not read", maxDepth, shown)
			continue
		}
		sameFile := func(open string) bool { return fsPath(open) == fsPath(name) }
		if slices.ContainsFunc(r.fileStack, sameFile) {
			r.notes.todo(at, pattern, "%s includes itself: it was read once", shown)
			continue
		}
		if err := r.read(name, shown); err != nil {
			return err
		}
	}
	return nil
}

// alternatives expands a{b,c} in a pattern, as the shell does.
func alternatives(pattern string) []string {
	begin := strings.LastIndexByte(pattern, '{')
	if begin < 0 {
		return []string{pattern}
	}
	choices, rest, closed := strings.Cut(pattern[begin+1:], "}")
	if !closed {
		return []string{pattern}
	}
	const maxAlternatives = 1000
	var all []string
	for choice := range strings.SplitSeq(choices, ",") {
		if len(all) > maxAlternatives {
			break
		}
		withChoice := pattern[:begin] + choice + rest
		all = append(all, alternatives(withChoice)...)
	}
	return all
}

// These match the two loops of keepalived: ~SEQ(NAME, BOUNDS) and ~LST(NAMES, VALUES).
var (
	sequence = lazyregexp.New(`^~SEQ(x?)\(\s*([A-Za-z_][A-Za-z0-9_]*)\s*,([^)]*)\)\s*`)
	choices  = lazyregexp.New(`^~LST\(\s*(\{[^}]*\}|[A-Za-z_][A-Za-z0-9_]*)\s*,([^)]*)\)\s*`)
)

// repeat expands the rest of the line once for each value.
func (r *reader) repeat(at Place, text string, depth int) error {
	var names []string
	var values [][]string
	rest := ""
	if m := sequence().FindStringSubmatch(text); m != nil {
		hexadecimal := m[1] != ""
		bounds := m[3]
		format := "%d"
		if hexadecimal {
			format = "%x"
		}
		names = []string{m[2]}
		rest = strings.TrimPrefix(text, m[0])
		for _, n := range progression(bounds) {
			values = append(values, []string{fmt.Sprintf(format, n)})
		}
	} else if m := choices().FindStringSubmatch(text); m != nil {
		names = fieldsOf(m[1])
		values = listOf(m[2])
		rest = strings.TrimPrefix(text, m[0])
	}
	if len(values) == 0 {
		r.notes.todo(at, text, "has no values, so keepalived ignores the line")
	}

	for _, tuple := range values {
		for i := range min(len(names), len(tuple)) {
			r.variables[names[i]] = tuple[i]
		}
		if err := r.expand(at, rest, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// fieldsOf reads "A" or "{A, B}".
func fieldsOf(s string) []string {
	fields := strings.Split(strings.Trim(s, "{} "), ",")
	return slicesx.Map(fields, strings.TrimSpace)
}

// listOf reads "a, b" or "{a, 1}, {b, 2}".
func listOf(s string) [][]string {
	if !strings.Contains(s, "{") {
		return slicesx.Map(fieldsOf(s), func(f string) []string { return []string{f} })
	}
	var all [][]string
	for part := range strings.SplitSeq(s, "}") {
		if _, inner, ok := strings.Cut(part, "{"); ok {
			all = append(all, fieldsOf(inner))
		}
	}
	return all
}

// progression returns the numbers of "last", "first, last" or "first, step, last", or nil if s is
// invalid.
func progression(s string) (all []int64) {
	var numbers []int64
	for _, f := range fieldsOf(s) {
		v, err := strconv.ParseInt(f, 0, 32)
		if err != nil {
			return nil
		}
		numbers = append(numbers, v)
	}

	var first, last int64
	step := int64(1)
	switch len(numbers) {
	case 1:
		first = 1
		last = numbers[0]
		if last <= 0 {
			first = -1
		}
	case 2:
		first, last = numbers[0], numbers[1]
	case 3:
		first = numbers[0]
		step = numbers[1]
		last = numbers[2]
	default:
		return nil
	}
	hasStep := len(numbers) == 3
	if !hasStep && last < first {
		step = -1
	}
	if step == 0 {
		return nil
	}
	const maxSteps = 1 << 17
	steps := (last - first) / step
	if steps > maxSteps {
		return nil
	}

	inRange := func(v int64) bool {
		if step > 0 {
			return v <= last
		}
		return v >= last
	}
	for v := first; inRange(v); v += step {
		all = append(all, v)
	}
	return all
}

package keepalived

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// Source is the configuration of one node. Node is empty if there is only one file and its
// node is unknown.
type Source struct {
	Node string
	Path string // absolute, in the file system that Import is given
	Name string // as the user wrote it
	// Priority, 1 to 255, stands in for the node's file if the file is not available.
	Priority int
	// Here returns the addresses of an interface of this machine, which might be the node.
	Here func(ifname string) []netip.Prefix
	// Refused returns the reason why haldir would refuse to run a command on this machine as the given user, or nil.
	Refused func(command []string, user string) error
}

// Result is the configuration of haldir, with notes on the translation.
type Result struct {
	Text  string
	Notes []Note
	// Advice suggests a setting for after the migration. It may be empty.
	Advice string
}

// ErrSample is returned for the unchanged sample file of the keepalived package.
var ErrSample = errors.New("this is the sample file of the keepalived package, unchanged: there is nothing to import")

// Import translates the files of all nodes of a pair to one configuration.
func Import(files fs.FS, sources []Source) (*Result, error) {
	ns := &notes{}
	var nodes []*translator
	var others []Source // the nodes of which only the priority is known
	for _, s := range sources {
		if s.Priority > 0 {
			others = append(others, s)
			continue
		}
		parsed, err := parseNodes(files, s, ns)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, parsed...)
	}
	if len(nodes) == 0 {
		return nil, errors.New("no file given")
	}

	onNode := slices.ContainsFunc(sources, func(s Source) bool { return isOriginal(s.Path) })
	for _, t := range nodes {
		t.onNode = onNode
		for _, other := range nodes {
			if other != t {
				t.others = append(t.others, other.root)
			}
		}
		t.translate()
		reportUntranslated(t.root, ns)
	}
	if len(nodes) == 1 {
		nodes[0].reportOwnValues(others)
	}
	blocks := merge(nodes, others, ns)
	result, err := finish("keepalived", sources[0].Name, blocks, ns)
	result.Advice = nodes[0].suggestProxy()
	return result, err
}

// parseNodes returns a translator for each node that a file is for.
func parseNodes(files fs.FS, s Source, ns *notes) ([]*translator, error) {
	t, conditions, err := parseSource(files, s, s.Node, ns) // the conditions decide what an error means
	forAllNodes := s.Node == "" && len(conditions) > 0
	if forAllNodes {
		*ns = notes{} // discard the first reading, with its notes and its error
		return parseForEachNode(files, s, conditions, ns)
	}
	namesOnlyOthers := len(conditions) > 0 && !slices.Contains(conditions, s.Node)
	if namesOnlyOthers {
		const hint = "no line with @ is for %s: to use the names after @, import the file without a node name"
		if err != nil {
			return nil, fmt.Errorf("%w; "+hint, err, s.Node)
		}
		ns.todo(Place{File: s.Name}, "@"+strings.Join(conditions, ", @"), hint, s.Node)
	}
	if err != nil {
		return nil, err
	}
	return []*translator{t}, nil
}

// parseForEachNode reads a file once for each of the named nodes. A line with @NAME is only for that node.
func parseForEachNode(files fs.FS, s Source, names []string, ns *notes) ([]*translator, error) {
	var nodes []*translator
	for _, name := range names {
		t, _, err := parseSource(files, s, name, ns)
		if err != nil {
			return nil, err
		}
		t.Node = validName(name)
		nodes = append(nodes, t)
	}
	ns.todo(Place{File: s.Name}, strings.Join(names, ", "),
		"are used as the names of the nodes, because they follow @: "+
			"if they are not the host names, set [node] name")
	return nodes, nil
}

// finish completes an import. The parameter program names the origin of the file: keepalived or ipvsadm.
func finish(program, file string, blocks []*block, ns *notes) (*Result, error) {
	head := "# From " + file + ", by `haldir import " + program + "`. `haldir check` shows the effect on each node."
	text, err := renderValid(head, blocks, ns) // with ErrNothing, there is still a text
	return &Result{Text: text, Notes: ns.sorted()}, err
}

// parseSource reads a file as the given node does, and builds its tree. It also returns the conditions, which are the
// node names after @. It returns them even with the error for an undefined variable, because a line for one of these
// nodes might define the variable.
func parseSource(files fs.FS, s Source, node string, ns *notes) (*translator, []string, error) {
	r := &reader{
		files:      files,
		node:       node,
		notes:      ns,
		variables:  map[string]string{},
		conditions: map[string]bool{},
	}
	if err := r.read(s.Path, s.Name); err != nil {
		return nil, nil, err
	}
	conditions := slices.Sorted(maps.Keys(r.conditions))
	for _, l := range r.lines {
		if isTemplate(l.text) {
			return nil, nil, fmt.Errorf(
				"%v: this is a template, for example of Ansible or Helm: import the file that is generated from it",
				l.Place)
		}
		text := inQuotes().ReplaceAllString(l.text, "")
		if _, rest, ok := strings.Cut(text, "${"); ok {
			name, _, _ := strings.Cut(rest, "}")
			return nil, conditions, fmt.Errorf(
				"%v: ${%s} is not defined, and keepalived ignores everything after it: "+
					"import the file in which it is replaced", l.Place, shorten(name))
		}
		if name := variable().FindString(text); name != "" {
			ns.todo(l.Place, strings.TrimSpace(name),
				"is not defined, so keepalived reads it as text: "+
					"if a program replaces it first, import the resulting file")
		}
	}

	root := parse(r.lines, ns)
	hasBlock := slices.ContainsFunc(root.block, func(b *statement) bool { return b.hasBraces })
	if !hasBlock {
		if slices.ContainsFunc(r.lines, func(l line) bool { return isLdirectordService(l.text) }) {
			return nil, nil, fmt.Errorf("%s: %w", s.Name, errLdirectord)
		}
		hint := "it has no vrrp_instance, virtual_server or other block"
		addsIPVSService := func(l line) bool { return strings.HasPrefix(l.text, "-A -") }
		if slices.ContainsFunc(r.lines, addsIPVSService) {
			hint = "for a table saved by ipvsadm-save, use haldir import ipvsadm"
		}
		if slices.ContainsFunc(r.lines, func(l line) bool { return strings.Contains(l.text, "\x00") }) {
			hint = "it contains NUL bytes, so if it's text, save it as UTF-8"
		}
		return nil, nil, fmt.Errorf("%s: not a keepalived configuration: %s", s.Name, hint)
	}
	if isSample(root) {
		return nil, nil, fmt.Errorf("%s: %w", s.Name, ErrSample)
	}
	return &translator{files: files, Source: s, notes: ns, root: root}, conditions, nil
}

// inQuotes matches quoted text, which may contain variables of a shell.
var inQuotes = lazyregexp.New(`"[^"]*"|'[^']*'`)

// isTemplate reports whether a line has {{ or {% outside of quotes.
func isTemplate(text string) bool {
	afterBrace := false
	tokens, _ := split(text)
	for _, w := range tokens {
		isBrace := w.brace && w.text == "{"
		isPercent := strings.HasPrefix(w.text, "%")
		if afterBrace && (isBrace || isPercent) {
			return true
		}
		afterBrace = isBrace
	}
	return false
}

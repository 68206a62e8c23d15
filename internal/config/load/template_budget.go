package load

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/hashicorp/go-sockaddr"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// Package text/template can't be interrupted, and lets a few bytes loop forever or build a string of any length. The
// limits count work instead of time, so that a busy host accepts the same configs as an idle one.
const (
	maxTemplateLength = 16 << 10
	// maxTemplateWork is how many bytes all templates of a config may process together. Each run of a template
	// and each pass of a loop counts as the length of the whole template, and as at least leastPassWork.
	maxTemplateWork = 64 << 20
	leastPassWork   = 1 << 10
)

var errTemplateWork = errors.New("the config's templates loop too often or produce too much text")

// templateBudget counts the work that the templates of one config have done.
type templateBudget struct{ spent int }

// spend counts work that's about to be done the given number of times, and returns an error if that exceeds the budget.
func (b *templateBudget) spend(times, bytes int) error {
	b.spent = int(min(int64(b.spent)+int64(times)*int64(bytes), maxTemplateWork+1))
	if b.spent > maxTemplateWork {
		return errTemplateWork
	}
	return nil
}

// hugePadding matches a verb of printf whose width or precision is an argument, or has three digits or more.
var hugePadding = lazyregexp.New(`%[^a-zA-Z%]*(\*|[1-9]\d\d)`)

// functions replaces the template functions whose results can be longer than their arguments.
func (b *templateBudget) functions() template.FuncMap {
	spendOn := func(times int, args []any) error {
		for _, arg := range args {
			if err := b.spend(times, len(fmt.Sprint(arg))); err != nil {
				return err
			}
		}
		return nil
	}
	counted := func(f func(...any) string) func(...any) (string, error) {
		return func(args ...any) (string, error) {
			if err := spendOn(1, args); err != nil {
				return "", err
			}
			return f(args...), nil
		}
	}
	return template.FuncMap{
		"print":    counted(fmt.Sprint),
		"println":  counted(fmt.Sprintln),
		"html":     counted(template.HTMLEscaper),
		"js":       counted(template.JSEscaper),
		"urlquery": counted(template.URLQueryEscaper),
		"printf": func(format string, args ...any) (string, error) {
			if hugePadding().MatchString(format) {
				return "", errors.New("a width or precision must be a number below 100")
			}
			verbs := strings.Count(format, "%") // each of them may repeat any argument
			if err := spendOn(1+verbs, append([]any{format}, args...)); err != nil {
				return "", err
			}
			return fmt.Sprintf(format, args...), nil
		},
		"join": func(selector, separator string, list sockaddr.IfAddrs) (string, error) {
			if err := b.spend(len(list), len(separator)); err != nil {
				return "", err
			}
			return sockaddr.JoinIfAddrs(selector, separator, list)
		},
	}
}

// execute runs t, whose text has the given length, and returns its output. It modifies t.
func (b *templateBudget) execute(t *template.Template, length int, data any) (string, error) {
	for _, named := range t.Templates() {
		markPasses(named.Root)
		markPass(named.Root)
	}
	out := meteredOutput{budget: b, passWork: max(length, leastPassWork)}
	err := t.Execute(&out, data)
	return out.text.String(), err
}

// markPasses calls markPass for the body of each loop in list, which may be nil.
func markPasses(list *parse.ListNode) {
	if list == nil {
		return
	}
	for _, node := range list.Nodes {
		var branch *parse.BranchNode
		switch node := node.(type) {
		case *parse.IfNode:
			branch = &node.BranchNode
		case *parse.WithNode:
			branch = &node.BranchNode
		case *parse.RangeNode:
			branch = &node.BranchNode
			markPass(node.List)
		default:
			continue
		}
		markPasses(branch.List)
		markPasses(branch.ElseList)
	}
}

// markPass makes list begin with an empty text, so that the output is written to each time that it runs.
func markPass(list *parse.ListNode) {
	list.Nodes = slices.Insert(list.Nodes, 0, parse.Node(&parse.TextNode{NodeType: parse.NodeText}))
}

// meteredOutput collects a template's output, and ends the template once the budget is spent.
type meteredOutput struct {
	budget   *templateBudget
	passWork int
	text     strings.Builder
}

func (o *meteredOutput) Write(p []byte) (int, error) {
	work := len(p)
	if len(p) == 0 { // see markPass
		work = o.passWork
	}
	if err := o.budget.spend(1, work); err != nil {
		return 0, err
	}
	return o.text.Write(p)
}

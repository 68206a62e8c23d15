package load

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/hashicorp/go-sockaddr"
	sockaddrtemplate "github.com/hashicorp/go-sockaddr/template"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// host evaluates templates over this host's addresses. It omits the VIPs, which would change the result on the master.
type host struct {
	opt  Options
	vips map[netip.Addr]bool // the VIPs of all blocks that have been read so far

	results map[string]string // results by template
	budget  templateBudget

	// The results of Options.Addresses: all addresses, including VIPs, and the error.
	addresses []HostAddress
	listErr   error
}

var errNoAddresses = errors.New("templates cannot be evaluated here")

// newHost reads the addresses of this host.
func newHost(opt Options) *host {
	h := &host{
		opt:     opt,
		vips:    map[netip.Addr]bool{},
		results: map[string]string{},
		listErr: errNoAddresses,
	}
	if opt.Addresses != nil {
		h.addresses, h.listErr = opt.Addresses()
	}
	return h
}

// errHost marks errors that are caused by this host, not by the template.
var errHost = errors.New("not on this host")

// singleResult returns and records the result of a template that must yield exactly one word. It evaluates the
// template only if Options.Known lacks the result. causedByHost is true if the problem is on this host and not in the
// template.
func (h *host) singleResult(
	text string, evaluate func(text string) (string, problem, bool),
) (result string, prob problem, causedByHost bool) {
	result, known := h.opt.Known.Templates[text]
	if !known {
		result, prob, causedByHost = evaluate(text)
	}
	if prob.message == "" {
		h.results[text] = result
	}
	return result, prob, causedByHost
}

// evaluateAll evaluates a template over all addresses.
func (h *host) evaluateAll(text string) (result string, prob problem, causedByHost bool) {
	return h.evaluate(text, func(HostAddress) bool { return true })
}

// preferIPv4 evaluates a template in a field that takes an address. It prefers IPv4 to IPv6, and ignores link-local
// addresses.
func (h *host) preferIPv4(text string) (result string, prob problem, causedByHost bool) {
	result, prob, causedByHost = h.evaluate(text, func(a HostAddress) bool {
		return a.Prefix.Addr().Is4()
	})
	if prob.message == yieldsNothing {
		global := func(a HostAddress) bool {
			return a.Prefix.Addr().Is6() && !a.Prefix.Addr().IsLinkLocalUnicast()
		}
		if overIPv6, wrong, _ := h.evaluate(text, global); wrong.message == "" {
			return overIPv6, problem{}, false
		}
	}
	return result, prob, causedByHost
}

const yieldsNothing = "the template yields nothing on this host"

// evaluate runs a template over the addresses that the function use accepts. It must yield exactly one word.
func (h *host) evaluate(text string, use func(HostAddress) bool) (result string, prob problem, causedByHost bool) {
	switch {
	case h.opt.Addresses == nil:
		return "", problem{message: h.listErr.Error()}, true
	case h.listErr != nil:
		return "", problem{message: "cannot evaluate the template: " + h.listErr.Error()}, true
	}
	usable := slicesx.Filter(h.ownAddresses(), use)
	output, literalText, err := h.expand(text, usable)
	if err != nil {
		causedByHost = errors.Is(err, errHost)
		return "", problem{message: "the template fails: " + templateReason(err)}, causedByHost
	}

	isSeparator := func(r rune) bool { return strings.ContainsRune(", \t\n\r", r) }
	words := strings.FieldsFunc(output, isSeparator)
	slices.Sort(words)
	words = slices.Compact(words)
	if strings.TrimSpace(output) == literalText {
		words = nil // only text around the actions
	}
	switch len(words) {
	case 1:
		return words[0], problem{}, false
	case 0:
		return "", problem{
			message: yieldsNothing,
			legal:   "exactly one result from " + describe(usable),
		}, true
	}
	return "", problem{
		message: fmt.Sprintf("the template yields %d results on this host: %s",
			len(words), syntax.Shorten(commaList(words))),
		legal: `exactly one result; "include" and "exclude" narrow a list, "limit 1" takes its first`,
	}, true
}

// ownAddresses lists the addresses of this host without the VIPs.
func (h *host) ownAddresses() []HostAddress {
	return slicesx.Filter(h.addresses, func(a HostAddress) bool {
		return !h.vips[a.Prefix.Addr()]
	})
}

// describe lists addresses for a message.
func describe(addresses []HostAddress) string {
	if len(addresses) == 0 {
		return "no addresses"
	}
	const maxShown = 8
	words := slicesx.Map(addresses, func(a HostAddress) string {
		return a.Prefix.String() + " on " + a.Interface.Name
	})
	return commaList(phrase.Abridge(words, maxShown))
}

// templateReason returns the text of an error without the position that text/template adds. That position counts from
// the start of the value, not of the file.
func templateReason(err error) string {
	text := err.Error()
	if _, after, ok := strings.Cut(text, ">: "); ok {
		text = after
	} else if rest, ok := strings.CutPrefix(text, "template: "); ok {
		if _, afterPosition, ok := strings.Cut(rest, ": "); ok {
			text = afterPosition
		}
	}
	text = strings.TrimSuffix(text, ": "+errHost.Error())
	text = strings.TrimPrefix(text, "error calling ")
	firstLine, _, _ := strings.Cut(text, "\n")
	return firstLine
}

// expand runs text as a go-sockaddr template over addresses.
//
// template.ParseIfAddrs is not enough: it passes the addresses only as the dot. Functions such as GetInterfaceIP would
// read the host again, including VIPs, and functions for the default route would run the ip program. So expand replaces
// them with functions that use the given addresses and the kernel's route table. The replacements are also stricter: an
// expression must match the whole interface name, and they return all results, not only the first.
//
// The result literalText is the literal text of the template, outside its actions.
func (h *host) expand(text string, addresses []HostAddress) (output, literalText string, err error) {
	if len(text) > maxTemplateLength {
		return "", "", fmt.Errorf("it's longer than %d KiB", maxTemplateLength>>10)
	}
	all := make(sockaddr.IfAddrs, 0, len(addresses))
	for _, a := range addresses {
		ip, err := sockaddr.NewIPAddr(a.Prefix.String())
		if err != nil {
			return "", "", fmt.Errorf("reading address %s: %w", a.Prefix, err)
		}
		all = append(all, sockaddr.IfAddr{SockAddr: ip, Interface: a.Interface})
	}

	replacements := templateFuncs{host: h, all: all}.functions()
	t, err := template.New("").
		Option("missingkey=error").
		Funcs(sockaddrtemplate.FilterFuncs).
		Funcs(sockaddrtemplate.HelperFuncs).
		Funcs(replacements).
		Funcs(h.budget.functions()).
		Parse(text)
	if err != nil {
		return "", "", err
	}
	if t.Tree == nil { // only definitions
		return "", "", nil
	}
	for _, node := range t.Root.Nodes {
		if literal, ok := node.(*parse.TextNode); ok {
			literalText += string(literal.Text)
		}
	}
	output, err = h.budget.execute(t, len(text), all)
	return output, strings.TrimSpace(literalText), err
}

// resolve parses the value of f, or the result of its template.
func (l *loader) resolve[T any](f field[string], parse func(string) (T, problem)) (parsed T, ok bool) {
	if !isTemplate(f.value) {
		parsed, prob := parse(f.value)
		return parsed, l.found.accept(f.place, prob)
	}
	text, prob, _ := l.host.singleResult(f.value, l.host.preferIPv4)
	if prob.message == "" {
		parsed, prob = parse(text)
		if prob.message != "" {
			prob = problem{message: fmt.Sprintf("the template yields %q: %s", text, prob.message), legal: prob.legal}
		}
	}
	return parsed, l.found.accept(f.place, prob)
}

// templateFuncs provides the template functions that replace those of go-sockaddr. They use the field all, which holds
// the host's addresses without the VIPs.
type templateFuncs struct {
	host *host
	all  sockaddr.IfAddrs
}

func (f templateFuncs) functions() template.FuncMap {
	return template.FuncMap{
		"GetAllInterfaces":     func() sockaddr.IfAddrs { return f.all },
		"GetDefaultInterfaces": f.onDefaultRoute,
		"GetPrivateInterfaces": func() (sockaddr.IfAddrs, error) { return f.reachable(private) },
		"GetPublicInterfaces":  func() (sockaddr.IfAddrs, error) { return f.reachable(public) },
		"GetPrivateIP":         func() (string, error) { return addressesOf(f.reachable(private)) },
		"GetPublicIP":          func() (string, error) { return addressesOf(f.reachable(public)) },
		"GetPrivateIPs":        func() (string, error) { return addressesOf(filter(f.all, forwardable, private)) },
		"GetPublicIPs":         func() (string, error) { return addressesOf(filter(f.all, forwardable, public)) },
		"GetInterfaceIP": func(name string) (string, error) {
			return addressesOf(filter(f.all, interfaceNamed(name), forwardable))
		},
		"GetInterfaceIPs": func(name string) (string, error) {
			return addressesOf(filter(f.all, interfaceNamed(name)))
		},
		"attr": attr,
		"sort": sortBy,
	}
}

// onDefaultRoute returns the addresses of the default route's interface.
func (f templateFuncs) onDefaultRoute() (sockaddr.IfAddrs, error) {
	find := f.host.opt.DefaultInterface
	if find == nil {
		find = defaultInterface
	}
	name, err := find()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, errHost)
	}
	return slicesx.Filter(f.all, func(a sockaddr.IfAddr) bool { return a.Name == name }), nil
}

var errNoDefaultRoute = errors.New("this host has no default route")

// defaultInterface returns the interface of the default route in this network namespace, for IPv4 or
// else for IPv6.
func defaultInterface() (string, error) {
	routes, err := netif.DefaultRoutes(context.Background())
	if err != nil {
		return "", err
	}
	if len(routes) == 0 {
		return "", errNoDefaultRoute
	}
	for _, r := range routes {
		if !r.Gateway.Is6() {
			return r.Interface, nil
		}
	}
	return routes[0].Interface, nil
}

// reachable returns the usable addresses in a scope on the default route's interface.
func (f templateFuncs) reachable(scope addressFilter) (sockaddr.IfAddrs, error) {
	list, err := f.onDefaultRoute()
	if err != nil {
		return nil, err
	}
	return filter(list, forwardable, up, scope)
}

// addressFilter is a call of the template function "include" or "exclude", with its arguments.
type addressFilter struct {
	apply           func(selector, value string, list sockaddr.IfAddrs) (sockaddr.IfAddrs, error)
	selector, value string
}

func filter(list sockaddr.IfAddrs, filters ...addressFilter) (sockaddr.IfAddrs, error) {
	for _, f := range filters {
		var err error
		if list, err = f.apply(f.selector, f.value, list); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// The filters that the go-sockaddr functions use. RFC 6890 lists the addresses for special purposes.
var (
	private     = addressFilter{sockaddr.IncludeIfs, "rfc", "6890"}
	public      = addressFilter{sockaddr.ExcludeIfs, "rfc", "6890"}
	forwardable = addressFilter{sockaddr.IncludeIfs, "flag", "forwardable"}
	up          = addressFilter{sockaddr.IncludeIfs, "flag", "up"}
)

// interfaceNamed matches interfaces whose whole name matches expression.
func interfaceNamed(expression string) addressFilter {
	return addressFilter{sockaddr.IncludeIfs, "name", "^(?:" + expression + ")$"}
}

// addressesOf takes the results of filter, and returns the addresses, separated by spaces.
func addressesOf(list sockaddr.IfAddrs, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return attr("address", list)
}

// attr returns the attribute of every element, separated by spaces.
func attr(selector string, of any) (string, error) {
	switch of := of.(type) {
	case sockaddr.IfAddr:
		return sockaddr.IfAttr(selector, of)
	case sockaddr.IfAddrs:
		words := make([]string, len(of))
		for i, a := range of {
			word, err := sockaddr.IfAttr(selector, a)
			if err != nil {
				return "", err
			}
			words[i] = word
		}
		return strings.Join(words, " "), nil
	}
	return "", fmt.Errorf("attr %q expects addresses, got %T", selector, of)
}

// sortBy is go-sockaddr's sort without the key "default", which would run the ip program.
func sortBy(keys string, list sockaddr.IfAddrs) (sockaddr.IfAddrs, error) {
	for key := range strings.SplitSeq(keys, ",") {
		key = strings.ToLower(strings.TrimSpace(key))
		if strings.TrimLeft(key, "+-") == "default" {
			return nil, errors.New(`the key "default" is not available: use GetDefaultInterfaces`)
		}
	}
	return sockaddr.SortIfBy(keys, list)
}

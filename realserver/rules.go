package realserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// ruleSet holds the wanted packet rules of one type, and functions that read and replace the rules in
// the kernel.
type ruleSet[T netif.Rule[T]] struct {
	noun     string // begins the name of one rule in a Finding
	plural   string // names all rules of this type in messages
	table    string // the nftables table with its family, as for the nft command
	want     []T
	services [][]string // services[i] lists the services that need want[i]
	read     func(context.Context) (netif.Rules[T], error)
	set      func(context.Context, []T) error
	log      *slog.Logger
}

func (r *Runner) redirectRules(state State) ruleSet[netif.Redirect] {
	s := ruleSet[netif.Redirect]{
		noun:   "redirect",
		plural: "redirects",
		table:  "inet " + netif.RedirectTable,
		read:   r.kernel().ReadRedirects,
		set:    r.kernel().SetRedirects,
		log:    r.log(),
	}
	for _, w := range state.Redirects {
		s.want = append(s.want, w.Redirect)
		s.services = append(s.services, w.Services)
	}
	return s
}

func (r *Runner) clampRules(state State) ruleSet[netif.Clamp] {
	s := ruleSet[netif.Clamp]{
		noun:   "clamp of TCP segments for",
		plural: "MSS limits",
		table:  "inet " + netif.ClampTable,
		read:   r.kernel().ReadClamps,
		set:    r.kernel().SetClamps,
		log:    r.log(),
	}
	for _, w := range state.Clamps {
		s.want = append(s.want, w.Clamp)
		s.services = append(s.services, w.Services)
	}
	return s
}

func (r *Runner) silenceRules(state State) ruleSet[netif.Silence] {
	s := ruleSet[netif.Silence]{
		noun:   "ARP silence",
		plural: "ARP filters",
		table:  "arp " + netif.SilenceTable,
		read:   r.kernel().ReadSilences,
		set:    r.kernel().SetSilences,
		log:    r.log(),
	}
	for _, w := range state.Silences {
		s.want = append(s.want, w.Silence)
		s.services = append(s.services, w.Services)
	}
	return s
}

// apply replaces the rules of the kernel with the wanted ones.
func (s ruleSet[T]) apply(ctx context.Context, _ State) error {
	current, err := s.read(ctx)
	if err != nil {
		return err
	}
	if current.Are(s.want) {
		return nil
	}
	if err := s.set(ctx, s.want); err != nil {
		return err
	}
	s.log.Info(s.plural+" set", "from", len(current.Rules), "to", len(s.want))
	return nil
}

// findings returns one finding for each rule. It adds one more if the table contains other objects or should not
// exist.
func (s ruleSet[T]) findings(ctx context.Context, _ State) ([]Finding, error) {
	current, err := s.read(ctx)
	if errors.Is(err, fs.ErrPermission) && len(s.want) == 0 {
		return nil, nil // verify must work without root if no rules are wanted
	}
	if err != nil {
		return nil, err
	}
	var all []Finding
	for i, want := range s.want {
		got := absent
		if slices.Contains(current.Rules, want) {
			got = inForce
		}
		item := s.noun + " " + want.String()
		all = append(all, newFinding(item, inForce, got, s.services[i]))
	}
	for _, rule := range current.Rules {
		if !slices.Contains(s.want, rule) {
			item := s.noun + " " + rule.String()
			all = append(all, newFinding(item, absent, inForce, nil))
		}
	}
	emptyTable := current.Present && len(current.Rules) == 0
	leftover := emptyTable && len(s.want) == 0
	if current.Strange > 0 || leftover {
		all = append(all, Finding{
			Item:   "nftables table " + s.table,
			Want:   "only " + s.plural,
			Got:    fmt.Sprintf("%d other objects in it", current.Strange),
			Remedy: reapply,
		})
	}
	return all, nil
}

// setSilences ignores a kernel without nftables for ARP, because the sysctls already
// prevent ARP with the VIPs.
func (r *Runner) setSilences(ctx context.Context, state State) error {
	err := r.silenceRules(state).apply(ctx, state)
	if errors.Is(err, errors.ErrUnsupported) {
		r.log().Info("only arp_ignore and arp_announce hide the virtual addresses", "error", err)
		return nil
	}
	return err
}

// addSilences adds the silences that state lists. It keeps the existing silences, which are needed until their
// addresses are removed.
func (r *Runner) addSilences(ctx context.Context, state State) error {
	current, err := r.kernel().ReadSilences(ctx)
	if err != nil {
		return err
	}
	state.Silences = slices.Clone(state.Silences)
	for _, s := range current.Rules {
		state.Silences = append(state.Silences, Silence{Silence: s})
	}
	return r.setSilences(ctx, state)
}

// anyRules reports whether one of our tables exists.
func (r *Runner) anyRules(ctx context.Context) (bool, error) {
	redirects, redirectsErr := r.kernel().ReadRedirects(ctx)
	clamps, clampsErr := r.kernel().ReadClamps(ctx)
	silences, silencesErr := r.kernel().ReadSilences(ctx)
	found := redirects.Present || clamps.Present || silences.Present
	return found, errors.Join(redirectsErr, clampsErr, silencesErr)
}

// usedRuleFindings checks each type of packet rule that occurs in state.
func (r *Runner) usedRuleFindings(ctx context.Context, state State) ([]Finding, error) {
	used, _ := r.ruleFinders(state)
	return collect(ctx, state, used...)
}

// unusedRuleFindings checks that the kernel holds no rules of the remaining types.
func (r *Runner) unusedRuleFindings(ctx context.Context, state State) ([]Finding, error) {
	_, unused := r.ruleFinders(state)
	return collect(ctx, state, unused...)
}

// ruleFinders returns a finder for each type of packet rule, divided by whether the type occurs in state.
func (r *Runner) ruleFinders(state State) (used, unused []finder) {
	add := func(ruleCount int, find finder) {
		if ruleCount > 0 {
			used = append(used, find)
		} else {
			unused = append(unused, find)
		}
	}
	add(len(state.Silences), r.silenceFindings)
	add(len(state.Redirects), r.redirectRules(state).findings)
	add(len(state.Clamps), r.clampRules(state).findings)
	return used, unused
}

// silenceFindings accepts missing silences if the kernel does not support them.
func (r *Runner) silenceFindings(ctx context.Context, state State) ([]Finding, error) {
	all, err := r.silenceRules(state).findings(ctx, state)
	if err != nil {
		return all, err
	}
	isAbsent := func(f Finding) bool { return f.Got == absent }
	if !slices.ContainsFunc(all, isAbsent) {
		return all, nil
	}
	supported, err := r.kernel().CanSilence()
	if err != nil {
		return all, err
	}
	if supported {
		return all, nil
	}
	for i := range all {
		if isAbsent(all[i]) {
			all[i].Got = "not possible with this kernel"
			all[i].OK = true
			all[i].Remedy = ""
		}
	}
	return all, nil
}

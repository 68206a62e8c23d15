package reload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// hostTimeout is how long a client waits for the kernel after a reload.
const hostTimeout = 20 * time.Second

// Scope selects the nodes that get a change.
type Scope uint8

// The scopes.
const (
	ThisNode Scope = iota // a change that would create a second master is refused
	AllNodes              // the caller has checked what happens until all nodes have it
)

// Reconfigure does a reload, a rollback, or a dry run of either.
func (r *Reloader) Reconfigure(
	ctx context.Context, request api.ReconfigureRequest, scope Scope,
) (api.ReloadResult, error) {
	if err := r.takeTurn(ctx); err != nil {
		return api.ReloadResult{}, err
	}
	defer r.turn.Release()
	return r.reconfigure(ctx, request, scope)
}

// reconfigure replaces the running configuration in four steps: load the next one, activate it, save it for the
// director that follows a crash, and wait for the kernel. A dry run ends after the first step.
func (r *Reloader) reconfigure(
	ctx context.Context, request api.ReconfigureRequest, scope Scope,
) (api.ReloadResult, error) {
	r.Reloading()
	defer r.Ready()
	next, err := r.Prepare(ctx, request)
	if err != nil {
		return r.Refuse(ctx, request, err)
	}
	if scope == ThisNode && len(next.splits) > 0 {
		return r.Refuse(ctx, request, next.splits)
	}
	if request.DryRun {
		return api.ReloadResult{At: time.Now(), Changes: next.changes, Losses: next.losses, First: next.first}, nil
	}

	result, err := r.activate(ctx, request, next)
	if err != nil {
		return r.Refuse(ctx, request, err)
	}
	if err := r.Remember(); err != nil {
		result.Problem = err.Error()
	}

	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	outcome, waitErr := r.node.AwaitHost(ctx)
	if err := errors.Join(waitErr, outcome.Err()); err != nil {
		return result, fmt.Errorf("the new configuration is running, but the kernel has not followed: %w", err)
	}
	return result, nil
}

// Candidate is a valid configuration that can replace the running one.
type Candidate struct {
	Config *config.Config
	Preview
	Others     map[string]desired.Others // what the other directors run, by virtual router; see othersOf
	IsRollback bool                      // it is the previous configuration, so this is a rollback

	changes     []string           // its differences from the running configuration, one line each
	before      *config.Config     // what a rollback returns to; nil if nothing has to be undone
	losses      []string           // what clients lose by these changes
	first       []string           // directors that must apply these changes first
	splits      config.Diagnostics // virtual routers with a second master while only this node has the changes
	filesDiffer bool               // after a rollback, the files have a different configuration
}

// Differs reports whether the candidate changes anything, and so becomes what a rollback undoes.
func (c Candidate) Differs() bool { return c.before != nil }

// isFromOtherNode reports whether a request brings the files of another node.
func isFromOtherNode(request api.ReconfigureRequest, running *config.Config) bool {
	return request.Change != nil && request.Change.From != running.Node
}

// Prepare reads the configuration that a request asks for, and finds out what it would change.
func (r *Reloader) Prepare(ctx context.Context, request api.ReconfigureRequest) (next Candidate, err error) {
	if r.stopping.Load() {
		return next, nodeview.ErrStopping
	}
	s := r.State()
	running := s.Config
	unconfirmed := !s.Until.IsZero() // the last change waits to be confirmed
	switch {
	case request.Previous && s.previous == nil:
		err = fmt.Errorf("%w: no previous configuration: "+
			"none was replaced since haldir started, or the last change is already undone",
			api.ErrInvalid)
	case request.Previous:
		values := config.HostValues{Node: running.Node, Secrets: s.secrets}
		next.Config, err = r.LoadTexts(s.previous, values)
		if err == nil {
			next.filesDiffer = r.filesDifferFrom(next.Config, running)
		}
	case unconfirmed && !request.DryRun:
		err = fmt.Errorf("%w: nothing was changed: the last change waits to be confirmed until %s%s",
			api.ErrInvalid, s.Until.Format(time.TimeOnly), phrase.Remedy("haldir confirm or haldir rollback"))
	case request.Change != nil:
		next.Config, err = r.loadChange(running, request.Change)
	default:
		next.Config, err = r.Load(running, nil)
	}
	if err != nil {
		return next, err
	}

	next.changes = load.Changes(running, next.Config)
	next.IsRollback = request.Previous
	undoesPairChange := s.WaitsOnPair() && request.Previous
	textsMatter := isFromOtherNode(request, running) || undoesPairChange
	textsDiffer := textsMatter && !slices.Equal(running.Texts, next.Config.Texts)
	if len(next.changes) == 0 && textsDiffer {
		next.changes = []string{"the files differ only in their names, comments or layout"}
	}
	if len(next.changes) > 0 {
		next.before = running
	}

	digest := next.Config.DigestAfter(running) // computed and cached here, because it is too slow for the loop
	passwordFileChanged := digest == running.Digest() && len(desired.AdvertMismatches(running, next.Config)) > 0
	if passwordFileChanged {
		digest = "" // no digest shows whether another node has the new password
	}
	next.Preview, err = r.node.Preview(ctx, running, next.Config)
	if err != nil {
		return next, err
	}
	if len(next.Stopped) > 0 && !request.Previous { // nothing may prevent a rollback
		return next, next.Stopped
	}
	next.Others = othersOf(next.Inputs, digest)
	next.losses, next.first = desired.Losses(running, next.Config, next.Inputs.Roles, next.Others)
	next.losses = append(next.losses, next.Untested...)
	checkedBefore := request.Change != nil && !request.DryRun // by a dry run, before any node had the addresses
	if !request.Previous && !checkedBefore {
		errs, warnings := judgeTaken(ctx, r.HearAdverts, next)
		if len(errs) > 0 {
			return next, errs
		}
		next.losses = append(next.losses, warnings...)
	}
	undoesUnconfirmed := request.Previous && unconfirmed
	if !undoesUnconfirmed { // nothing may prevent the end of an unconfirmed change
		next.splits = desired.Splits(running, next.Config, next.Others)
	}
	return next, nil
}

// filesDifferFrom reports whether the files of this node differ from the configuration c, or cannot be loaded.
func (r *Reloader) filesDifferFrom(c, running *config.Config) bool {
	files, err := statefile.Within(statefile.ReadTimeout, func() (*config.Config, error) {
		return r.Load(running, nil)
	})
	if err != nil {
		return true
	}
	return len(load.Changes(c, files)) > 0
}

// Refuse reports why nothing was changed: as an error if the request is wrong, and in the result if the configuration
// is wrong.
func (r *Reloader) Refuse(ctx context.Context, request api.ReconfigureRequest, cause error) (api.ReloadResult, error) {
	if errors.Is(cause, api.ErrInvalid) || ctx.Err() != nil {
		return api.ReloadResult{}, cause
	}
	result := api.ReloadResult{At: time.Now(), Errors: ErrorLines(cause)}
	if !request.DryRun {
		r.RecordRefusal(ctx, request, result)
	}
	return result, nil
}

// RecordRefusal reports a result with errors in the log and the events. If the files are those of this node, the status
// shows it until they are corrected, because a start would read them.
func (r *Reloader) RecordRefusal(ctx context.Context, request api.ReconfigureRequest, result api.ReloadResult) {
	r.env.Log.Error("configuration refused; nothing was changed",
		"errors", len(result.Errors), "first", result.Errors[0])
	e := eventOf(result, request, api.CallerOf(ctx).String())
	if isFromOtherNode(request, r.State().Config) { // the status must not blame the files of this node
		e.Detail = "the files of " + request.Change.From + ": " + e.Detail
	} else {
		stamp := r.stamp()
		r.change(func(s *State) {
			s.Last = new(result)
			s.Refusal = result.Errors[0]
			s.refusedStamp = stamp
		})
	}
	r.env.Record(e)
}

// activate replaces the running configuration, and keeps the previous one for a rollback.
func (r *Reloader) activate(
	ctx context.Context, request api.ReconfigureRequest, next Candidate,
) (api.ReloadResult, error) {
	at := time.Now()
	before := r.State()
	dropped, err := r.node.Activate(ctx, next)
	if err != nil {
		return api.ReloadResult{}, err
	}
	result := api.ReloadResult{At: at, Applied: true, Changes: append(next.changes, dropped...)}
	fromOwnFiles := request.Change == nil && !request.Previous
	if fromOwnFiles {
		r.env.Problems.Set(unstartable, nil)
	}
	r.change(func(s *State) {
		s.Config = next.Config
		s.Last = new(result)
		s.Refusal = ""
		s.Rollback.changed(at, request, next.before)
		if next.filesDiffer {
			s.RolledBack = at
		}
		if fromOwnFiles {
			s.fileTexts = next.Config.Texts
		}
		result.Until = status.OptionalTime(s.Until)
		result.RolledBack = status.OptionalTime(s.RolledBack)
	})
	onlyThisNode := request.Change == nil && !before.WaitsOnPair()
	if onlyThisNode && before.Config.Digest() != next.Config.Digest() {
		next.losses = append(next.losses, r.onLocalChange()...)
	}
	result.Losses = next.losses
	r.env.Log.Info("configuration reloaded", "changes", summary(result.Changes))
	by := api.CallerOf(ctx).String()
	r.env.Record(eventOf(result, request, by))
	return result, nil
}

// ErrorLines returns one line for each error of a configuration.
func ErrorLines(err error) []string {
	if diagnostics, ok := errors.AsType[config.Diagnostics](err); ok {
		return slicesx.Map(diagnostics, config.Diagnostic.Error)
	}
	return []string{err.Error()}
}

func eventOf(result api.ReloadResult, request api.ReconfigureRequest, by string) journal.Event {
	e := journal.Event{
		At:     result.At,
		Kind:   journal.KindReload,
		To:     "applied",
		By:     by,
		Detail: summary(result.Changes),
	}
	if request.Previous {
		e.To = "rolled back"
	}
	if result.Until != nil {
		e.Reason = "until " + result.Until.Format(time.TimeOnly) + " unless confirmed"
	}
	if !result.Applied {
		e.To = "refused"
		e.Detail = result.Errors[0]
	}
	return e
}

// summary lists the first few changes, and how many more there are.
func summary(changes []string) string {
	const most = 5
	if len(changes) > most+1 { // omitting a single change would save no space
		changes = phrase.Abridge(changes, most)
	}
	return cmp.Or(strings.Join(changes, "; "), "no differences")
}

// othersOf returns, by virtual router, the other directors that can be master (Able), and those of them that run a
// configuration with a different digest (Behind). A director that was never heard is in both lists, because it might be
// running. It is not listed in WouldSplit.
func othersOf(known eligibility.Inputs, digest string) map[string]desired.Others {
	facts := known.Facts()
	hasDigest := make(map[string]bool) // by node
	for _, p := range known.Peers {
		hasDigest[p.Node] = p.ConfigDigest == digest
	}
	all := make(map[string]desired.Others)
	for _, r := range facts.Routers {
		here := r.At(known.Config.Node)
		others := desired.Others{
			Master:        here.Master,
			Worse:         worseThanMaster(facts, r),
			HealthyMaster: facts.HasHealthyMaster(r),
		}
		for _, member := range r.Members {
			// A node that would serve badly can be master all the same, so only its ineligibility counts.
			hindrances := facts.Hindrances(r, member).Ineligible()
			ineligible := len(hindrances.Tolerating(hindrance.Unheard)) > 0
			able := member.Master || !ineligible
			if member.Node == here.Node || !able {
				continue
			}
			others.Able = append(others.Able, member.Node)
			if hasDigest[member.Node] {
				continue
			}
			others.Behind = append(others.Behind, member.Node)
			isOurBackup := here.Master && member.CanTakeOver && !member.Master
			isOurMaster := member.Master && here.CanTakeOver && !here.Master
			if isOurBackup || isOurMaster {
				others.WouldSplit = append(others.WouldSplit, member.Node)
			}
		}
		othersUnknown := r.Unnamed && len(r.Members) < 2
		if othersUnknown {
			others.Able = []string{"any other node"}
			others.Behind = []string{"any other node"}
		}
		all[r.Name] = others
	}
	return all
}

// worseThanMaster maps each node that would serve clients worse than the present master to a warning about that.
func worseThanMaster(facts eligibility.Facts, r eligibility.Router) map[string]string {
	master, served := r.Master()
	if !served {
		return nil
	}
	all := make(map[string]string)
	for _, member := range r.Members {
		if losses := facts.Losses(r, master, member); len(losses) > 0 {
			all[member.Node] = fmt.Sprintf("clients are worse off if %s takes over: %s",
				member.Node, pairverdict.Objection(losses[0]))
		}
	}
	return all
}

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
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// hostTimeout is how long a reload waits for the new config to be applied to the kernel.
const hostTimeout = 20 * time.Second

// Scope says whether a config change is for this node only or is part of a change to all nodes. Either way, a Reloader
// only changes its own node.
type Scope uint8

// The scopes of a config change.
const (
	ThisNode Scope = iota // only this node changes, so refuse anything that would create a second master
	AllNodes              // all nodes change, and the caller has checked that the transition is safe
)

// Reconfigure performs a reload, a rollback, or a dry run of either, after waiting for any other reload to finish. If
// the config is refused, the reasons are in the result's Errors field rather than in the error.
func (r *Reloader) Reconfigure(
	ctx context.Context, request api.ReconfigureRequest, scope Scope,
) (api.ReloadResult, error) {
	if err := r.takeTurn(ctx); err != nil {
		return api.ReloadResult{}, err
	}
	defer r.turn.Release()
	return r.reconfigure(ctx, request, scope)
}

// reconfigure replaces the running config in four steps: load the new one, activate it, save it in case the director
// crashes, and wait for the kernel. A dry run stops after the first step. The caller must hold r.turn.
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
	preview := api.ReloadResult{Changes: next.changes, First: next.first}
	onlyValidates := request.Change != nil && scope == ThisNode // for haldir check, which mustn't run the checks
	if isPreviewed(request) && !onlyValidates {
		var warnings []string
		warnings, preview.BelowQuorum, err = r.tryChecks(ctx, next.Config)
		if err != nil {
			return r.Refuse(ctx, request, err)
		}
		next.losses = append(next.losses, warnings...)
		preview.Trackers, preview.FailingBlocks, err = r.tryTrackers(ctx, next)
		if err != nil {
			return r.Refuse(ctx, request, err)
		}
	}
	preview.Losses = next.losses
	preview.At = time.Now()
	// In a reload of the pair, the node that sent the files decides, because only it knows about --force.
	mayRefuse := !request.Force && request.Change == nil
	if reasons := NeedsForce(preview); mayRefuse && len(reasons) > 0 {
		return r.Refuse(ctx, request, refusal(reasons))
	}
	if request.DryRun {
		return preview, nil
	}

	result, err := r.activate(ctx, request, next)
	if err != nil {
		return r.Refuse(ctx, request, err)
	}
	result.Trackers = preview.Trackers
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

// Candidate is a valid config that's ready to replace the running one, along with what that would change.
type Candidate struct {
	Config *config.Config
	Preview
	Others     map[string]desired.Others // which other nodes can be master and lack this config; see othersOf
	IsRollback bool                      // Config is the previous config, so this is a rollback
	UndoesPair bool                      // it's the rollback of a pair change, so the other nodes roll back too

	changes     []string           // the differences from the running config, one line each
	before      *config.Config     // the config that a rollback would restore; nil if nothing changes
	losses      []string           // warnings about what clients would lose
	first       []string           // the nodes that must apply the change before this one
	splits      config.Diagnostics // the routers that would have two masters if only this node changed
	filesDiffer bool               // this is a rollback, and the config files don't match Config
}

// Differs reports whether the candidate differs from the running config. Only such a change can be undone by a
// rollback.
func (c Candidate) Differs() bool { return c.before != nil }

// isPreviewed reports whether a request's effects on the network and the real servers have to be tested first. A
// rollback mustn't wait for that, and a reload of the pair has done it in its dry run, before any node had changed.
func isPreviewed(request api.ReconfigureRequest) bool {
	return !request.Previous && (request.Change == nil || request.DryRun)
}

// isFromOtherNode reports whether a reload request carries config files sent by another node.
func isFromOtherNode(request api.ReconfigureRequest, running *config.Config) bool {
	return request.Change != nil && request.Change.From != running.Node
}

// Prepare loads and validates the config that a request asks for, and works out what it would change, without changing
// anything. The config is the previous one for a rollback, the files in request.Change if that's set, and otherwise
// this node's config files. An error means that the request must be refused; see Refuse.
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
		next.Config, err = r.loadPrevious(s)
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
	next.UndoesPair = s.WaitsOnPair() && request.Previous
	textsMatter := isFromOtherNode(request, running) || next.UndoesPair
	textsDiffer := textsMatter && !slices.Equal(running.Texts, next.Config.Texts)
	if len(next.changes) == 0 && textsDiffer {
		next.changes = []string{"the files differ only in their names, comments or layout"}
	}
	if len(next.changes) > 0 {
		next.before = running
	}

	digest := next.Config.DigestAfter(running) // computed and cached here because it's too slow for the director's loop
	passwordFileChanged := digest == running.Digest() && len(desired.AdvertMismatches(running, next.Config)) > 0
	if passwordFileChanged {
		digest = "" // the digest can't show whether another node has the new password, so assume that none does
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
	if isPreviewed(request) {
		errs, warnings := judgeTaken(ctx, r.HearAdverts, next)
		if len(errs) > 0 {
			return next, errs
		}
		next.losses = append(next.losses, warnings...)
	}
	undoesUnconfirmed := request.Previous && unconfirmed
	if !undoesUnconfirmed { // nothing may prevent rolling back an unconfirmed change
		next.splits = desired.Splits(running, next.Config, next.Others)
	}
	return next, nil
}

// loadPrevious loads the config that a rollback would restore.
func (r *Reloader) loadPrevious(s State) (*config.Config, error) {
	return r.LoadTexts(s.previous, config.HostValues{Node: s.Config.Node, Secrets: s.secrets})
}

// filesDifferFrom reports whether this node's config files differ from the config c, or can't be loaded.
func (r *Reloader) filesDifferFrom(c, running *config.Config) bool {
	files, err := statefile.Within(statefile.ReadTimeout, func() (*config.Config, error) {
		return r.Load(running, nil)
	})
	if err != nil {
		return true
	}
	return len(load.Changes(c, files)) > 0
}

// Refuse builds the response to a reload that failed with the error cause before changing anything. If the request
// itself is invalid or was canceled, it returns cause as the error. Otherwise, as when the config has mistakes, it
// lists the errors in the result and, except for a dry run, calls RecordRefusal.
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

// RecordRefusal writes a refused reload to the log and the journal. result must have at least one error. If the refused
// config is this node's own, the status also shows the error until the files are fixed, because the next start would
// read them.
func (r *Reloader) RecordRefusal(ctx context.Context, request api.ReconfigureRequest, result api.ReloadResult) {
	r.env.Log.Error("configuration refused; nothing was changed",
		"errors", len(result.Errors), "first", result.Errors[0])
	e := eventOf(result, request, api.CallerOf(ctx).String())
	if isFromOtherNode(request, r.State().Config) { // the status must not blame this node's files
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

// activate makes next the running config, keeps the old one for a rollback, and records the reload in the log and the
// journal.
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
		s.Outage = ""
		s.Rollback.changed(at, request, next.before)
		if next.Differs() && !next.IsRollback {
			s.Changed = at
			s.DownBefore = next.Down
		}
		if next.filesDiffer {
			s.RolledBack = at
		}
		if fromOwnFiles {
			s.fileTexts = next.Config.Texts
		}
		result.Until = api.OptionalTime(s.Until)
		result.RolledBack = api.OptionalTime(s.RolledBack)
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

// refusal is an error with several lines, each of which says why a config was refused.
type refusal []string

func (r refusal) Error() string { return strings.Join(r, "\n") }

// ErrorLines splits an error from loading a config into one line for each mistake.
func ErrorLines(err error) []string {
	if diagnostics, ok := errors.AsType[config.Diagnostics](err); ok {
		return slicesx.Map(diagnostics, config.Diagnostic.Error)
	}
	if lines, ok := errors.AsType[refusal](err); ok {
		return lines
	}
	return []string{err.Error()}
}

// eventOf returns the journal event for a reload or rollback, whether it was applied or refused. by names the caller.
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

// summary joins the first few config changes into one line, and says how many more there are.
func summary(changes []string) string {
	const most = 5
	if len(changes) > most+1 { // omitting a single change would save no space
		changes = phrase.Abridge(changes, most)
	}
	return cmp.Or(strings.Join(changes, "; "), "no differences")
}

// othersOf describes the other nodes of each [[vrrp]] block, by block name: which of them can be master (Able), and
// which of those aren't running the config with the given digest (Behind). A node that has never been heard from is in
// both lists, because it might be running, but not in WouldSplit.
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
			// A node that would serve clients badly can still become master, so only ineligibility counts.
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

// worseThanMaster returns a warning for each node that would serve r's clients worse than the current master does, by
// node name. It returns nil if there is no master.
func worseThanMaster(facts eligibility.Facts, r eligibility.Router) map[string]string {
	master, served := r.Master()
	if !served {
		return nil
	}
	all := make(map[string]string)
	for _, member := range r.Members {
		if losses := facts.Losses(r, master, member); len(losses) > 0 {
			all[member.Node] = fmt.Sprintf("clients are worse off if %s takes over: %s",
				member.Node, losses[0].Objection())
		}
	}
	return all
}

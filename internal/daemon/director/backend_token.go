package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/admission"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

func newAdmission(d *Director) *admission.Desk {
	return &admission.Desk{
		Config: func() (*config.Config, bool) {
			state := d.reloader.State()
			return state.Config, !state.Until.IsZero()
		},
		Edited:    d.EditedConfig,
		KeyFile:   d.KeyFile,
		Addresses: load.HostAddresses,
		Now:       time.Now,
		Record:    d.env.Record,
	}
}

// Token implements api.Backend. Machines join on the port that the pair key opens, so it needs that key.
func (b backend) Token(ctx context.Context, request api.TokenRequest) (api.TokenResult, error) {
	b.d.pairSync.ExchangeAll(ctx) // picks up a key that was only just created
	if problem := b.d.pairSync.Report().KeyProblem; problem != "" {
		return api.TokenResult{}, api.Invalid("no machine can join: %s", problem)
	}
	if !b.d.pairSync.Keyed() {
		return api.TokenResult{}, api.Invalid("no machine can join, because this node has no pair key%s",
			phrase.Remedy("haldir pair key > /etc/haldir/pair.key"))
	}
	return b.d.admission.Issue(request, api.CallerOf(ctx).String())
}

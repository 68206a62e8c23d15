package handover

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// MaintenanceFile is the file in the state directory that exists while this node is in maintenance.
const MaintenanceFile = "maintenance.json"

var maintenanceUnknown = problems.Kind{
	Log:    "cannot find out whether this node is in maintenance",
	Level:  slog.LevelError,
	Before: "cannot tell whether this node is in maintenance: ",
}

// LoadMaintenance finds out whether this node was in maintenance before a restart. Only the
// existence of the file counts, so that an operator can create an empty one. If the disk does not
// answer, this node joins the election: a pair must not lose its last master to a slow disk.
func (p *Procedures) LoadMaintenance() *api.Maintenance {
	path := p.state.Path(MaintenanceFile)
	read := func() (*api.Maintenance, error) { return readMaintenance(path) }
	m, err := statefile.Within(p.state.Timeout(), read)
	p.state.NoteRead(err)
	if errors.Is(err, statefile.ErrStuck) {
		err = fmt.Errorf("%s cannot be read: %w", path, err)
	}
	p.env.Problems.Set(maintenanceUnknown, err)
	if m != nil {
		p.env.Log.Info("in maintenance: this node does not become master",
			"since", m.Since, "by", m.By.String(), "reason", m.Reason)
	}
	return m
}

func readMaintenance(path string) (*api.Maintenance, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m := api.Maintenance{Since: info.ModTime()}
	if info.Size() > 0 {
		err = statefile.Load(path, &m)
		m.Reason = safetext.Line(m.Reason, api.MaxReason) // older versions saved any text
	}
	return &m, err
}

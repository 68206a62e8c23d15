package handover

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// MaintenanceFile is the file in the state directory that exists while this node is in maintenance.
const MaintenanceFile = "maintenance.json"

// maintenanceUnknown is the problem that's reported when MaintenanceFile can't be read at startup.
var maintenanceUnknown = problems.Kind{
	Log:    "cannot find out whether this node is in maintenance",
	Level:  slog.LevelError,
	Before: "cannot tell whether this node is in maintenance: ",
}

// LoadMaintenance reads MaintenanceFile at startup and returns the maintenance that's in effect, or nil if there is
// none. It's enough for the file to exist, so an operator can create an empty one. If the disk doesn't respond, this
// node joins the election, because a pair must not lose its last master to a slow disk.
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

// readMaintenance reads the maintenance file at path, and returns nil if it doesn't exist. If the file exists but its
// content can't be loaded, it returns both a maintenance and the error.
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

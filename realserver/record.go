package realserver

import (
	"path/filepath"
	"time"

	"github.com/haldir-lb/haldir/internal/statefile"
)

// Record is the saved status of a Keeper.
type Record struct {
	PID   int       `json:"pid"`
	Since time.Time `json:"since"`
	// Loaded is when the Keeper read the current config, and Applied is when the Keeper last applied and verified that
	// config.
	Loaded   time.Time `json:"loaded"`
	Applied  time.Time `json:"applied"`
	Services []string  `json:"services"`
	// Idle explains why this host needs no settings. It is empty if the host needs some.
	Idle string `json:"idle,omitempty"`
	// Repairs counts how often the Keeper repaired changes by other programs. Repaired describes the last repair.
	Repairs    int       `json:"repairs"`
	Repaired   string    `json:"repaired,omitempty"`
	RepairedAt time.Time `json:"repaired_at,omitzero"`
	// Problem is the reason why the host differs from the config, if it does.
	Problem      string    `json:"problem,omitempty"`
	ProblemSince time.Time `json:"problem_since,omitzero"`
	// Lost lists what cannot be restored because an undo record in Runner.StateDir was damaged.
	Lost []string `json:"lost,omitempty"`
	// Refused explains why the newest config was rejected. It is empty if the config was accepted.
	Refused   string    `json:"refused,omitempty"`
	RefusedAt time.Time `json:"refused_at,omitzero"`
}

const keeperRecord = "realserver-run.json"

// LoadRecord reads the Record that a Keeper with this StateDir saved last. It is the zero
// Record if there is none.
func LoadRecord(stateDir string) (Record, error) {
	var r Record
	err := statefile.Load(filepath.Join(stateDir, keeperRecord), &r)
	return r, err
}

func (r Record) save(stateDir string) error {
	return statefile.Save(filepath.Join(stateDir, keeperRecord), r)
}

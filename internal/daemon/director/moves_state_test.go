package director

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// The conditions of a machine.
const (
	isDead        = "dead"
	isHanging     = "hanging"
	isSlow        = "slow"
	hasMinorFault = "minor-fault"
	hasOldFile    = "old-file"
	hasEmptyPool  = "empty-pool"
	hasClosedPort = "closed-port"
	hasNoResult   = "no-result"
	isMaintained  = "maintenance"
	hadPeak       = "after-peak" // its check has timed out in one
)

// conditions lists those of one machine, separated by spaces.
type conditions string

func (c conditions) hasAny(wanted ...string) bool {
	isWanted := func(one string) bool { return slices.Contains(wanted, one) }
	return slices.ContainsFunc(strings.Fields(string(c)), isWanted)
}

func (c conditions) serverFails() bool { return c.hasAny(isDead, isHanging, isSlow) }

func (m *machine) conditions() conditions {
	flags := map[string]*atomic.Bool{
		isDead:        &m.serverDead,
		isHanging:     &m.serverHangs,
		isSlow:        &m.serverSlow,
		hasMinorFault: &m.minorDead,
		hasOldFile:    &m.lacksAddress,
		hasEmptyPool:  &m.poolEmpty,
		hasClosedPort: &m.portClosed,
		hasNoResult:   &m.trackerBlind,
		isMaintained:  &m.inMaintenance,
		hadPeak:       &m.failedInPeak,
	}
	var all []string
	for name, flag := range flags {
		if flag.Load() {
			all = append(all, name)
		}
	}
	if len(all) == 0 {
		return "well"
	}
	slices.Sort(all)
	return conditions(strings.Join(all, " "))
}

// pairState is the state of a pair whose clients fail needlessly. It comes from the model, not from haldir.
type pairState struct {
	able  conditions // of the machine that could serve
	other conditions
}

func (s *site) state() pairState {
	able := s.target.Load().other
	if !able.couldServe() {
		able = able.other
	}
	return pairState{able: able.conditions(), other: able.other.conditions()}
}

func (p pairState) String() string { return fmt.Sprintf("[that: %s; other: %s]", p.able, p.other) }

var pairStateText = regexp.MustCompile(`\[that: (.*); other: (.*)]`)

// parsePairState reads the state from a line. It is zero if the line has none.
func parsePairState(line string) pairState {
	match := pairStateText.FindStringSubmatch(line)
	if match == nil {
		return pairState{}
	}
	return pairState{able: conditions(match[1]), other: conditions(match[2])}
}

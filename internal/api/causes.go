package api

// Cause is why a verdict is not OK, in a word for programs. A newer node may have more causes.
type Cause string

// The causes. docs/reference/status.md describes them.
const (
	CauseMaintenance     Cause = "maintenance"
	CauseStopped         Cause = "stopped"
	CauseStarting        Cause = "starting"
	CauseSilent          Cause = "silent"
	CauseTracker         Cause = "tracker"
	CauseLeader          Cause = "leader"
	CauseRealServers     Cause = "real-servers"
	CauseTraffic         Cause = "traffic"
	CauseAnswers         Cause = "answers"
	CauseResource        Cause = "resource"
	CauseHost            Cause = "host"
	CauseNetwork         Cause = "network"
	CauseFirewall        Cause = "firewall"
	CauseConfiguration   Cause = "configuration"
	CauseSplitBrain      Cause = "split-brain"
	CauseAddressConflict Cause = "address-conflict"
)

package api

import "time"

// ReloadResult is the result of one reload.
type ReloadResult struct {
	At time.Time `json:"at"` // when the reload ended
	// Applied is false if the config was refused and nothing was changed.
	Applied bool `json:"applied"`
	// Errors are the errors in the config.
	Errors []string `json:"errors,omitempty"`
	// Changes describes what changed, or for a dry run, what would change.
	Changes []string `json:"changes,omitempty"`
	// Losses describes what clients lose by these changes.
	Losses []string `json:"losses,omitempty"`
	// BelowQuorum names the working services that would fall below their quorum, so that the change needs force. Only a
	// dry run sets it.
	BelowQuorum []string `json:"below_quorum,omitempty"`
	// Trackers describes the new and changed trackers that fail now, or that couldn't be tried.
	Trackers []string `json:"trackers,omitempty"`
	// FailingBlocks names the blocks whose VIPs this node holds and for which such a tracker fails, so that the change
	// needs force. Only a dry run sets it.
	FailingBlocks []string `json:"failing_blocks,omitempty"`
	// Until is when the change will be undone unless an operator confirms it. It is absent otherwise.
	Until *time.Time `json:"until,omitempty"`
	// RolledBack is when a previous config replaced the one on disk. It is absent while the config on disk is
	// running.
	RolledBack *time.Time `json:"rolled_back,omitempty"`
	// Problem is what went wrong even though the config was applied.
	Problem string `json:"problem,omitempty"`
	// First names the nodes that must apply this change before this one. Otherwise some VIPs are held by no
	// node in the meantime.
	First []string `json:"first,omitempty"`
	// Nodes lists the result for each node if the whole pair is reloaded, in the order in which the nodes apply the
	// change.
	Nodes []NodeReload `json:"nodes,omitempty"`
	// Others are the other nodes that were asked to undo the same change. It is set only for a rollback.
	Others []Partnership `json:"others,omitempty"`
}

// NodeReload is the result of a reload on one node of the pair.
type NodeReload struct {
	Node string `json:"node"` // the name of the node
	ReloadResult
	// Later is the reason why the node could not apply the change yet, if any. The node applies the change when it can
	// be reached.
	Later string `json:"later,omitempty"`
}

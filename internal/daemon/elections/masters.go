package elections

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// masters holds what the other nodes report of the routers of which they are master. Most messages only repeat the
// previous one, so each is read once.
type masters struct {
	messages []messageID // from which byRouter was read
	byRouter map[string]policy.Master
}

type messageID struct {
	run string
	seq uint64
}

// read renews byRouter if there is a new message, or if a node has fallen silent. It reports whether it has done so.
func (m *masters) read(v nodeview.View) bool {
	alive := v.Alive()
	messages := slicesx.Map(alive, func(p peermsg.Peer) messageID { return messageID{p.Run, p.Seq} })
	if slices.Equal(messages, m.messages) {
		return false
	}
	m.messages = messages
	m.byRouter = make(map[string]policy.Master)
	for _, p := range alive {
		for _, r := range p.Routers {
			if r.State == vrrp.Master.String() && p.Node != v.Config.Node {
				m.byRouter[r.Name] = policy.Master{Priority: r.Priority, Reports: true}
			}
		}
	}
	return true
}

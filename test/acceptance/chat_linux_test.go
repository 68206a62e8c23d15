package acceptance

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// chatAddress is on each node, so that a node without a network reaches it too.
const chatAddress = "127.0.0.1:8065"

// chatTable is added to the file of a recipe.
const chatTable = "\n[vrrp.notify]\nverdict = { url = \"http://" + chatAddress + "/\" }\n"

func (r recipe) chats() bool { return strings.Contains(r.text, chatTable) }

// chat receives the notification "verdict" of one node.
type chat struct {
	mu    sync.Mutex
	state notify.State // of the last message
	at    judge.Moment
}

// openChat listens on a host that has just booted.
func (h *host) openChat() {
	listener := h.Listen(chatAddress)
	server := &http.Server{Handler: http.HandlerFunc(h.receiveMessage)}
	go func() { _ = server.Serve(listener) }()
	h.site.Cleanup(func() { _ = server.Close() })
}

func (h *host) receiveMessage(w http.ResponseWriter, r *http.Request) {
	var message notify.Body
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	h.site.recorder.addLine(h.Name, "to the chat: "+message.Text)
	h.chat.mu.Lock()
	defer h.chat.mu.Unlock()
	h.chat.state = message.State
	h.chat.at = h.site.recorder.now()
}

// claimSince returns what a reader of the chat believes. Without a message since the start, all is well.
func (c *chat) claimSince(start judge.Moment) judge.Claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == "" || c.at < start {
		return judge.Redundant
	}
	return claimOfState(string(c.state))
}

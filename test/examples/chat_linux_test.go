package examples

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// serveChat runs the chat of the production guide. It shows its messages at /.
func (h host) serveChat() {
	var mu sync.Mutex
	shown := ""
	chat := func(w http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		err := json.NewDecoder(r.Body).Decode(&message)
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodGet {
			io.WriteString(w, shown)
		} else if err == nil {
			shown += fmt.Sprintln(message.Text)
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(chat)}
	go server.Serve(h.Listen(":8065"))
	h.site.Cleanup(func() { server.Close() })
}

// expectTestAlarm waits until the chat has the messages that a page promises.
func (h host) expectTestAlarm(page string) {
	master := testenv.InSentence(h.site, page, "web1: web is master")
	alarm := testenv.InSentence(h.site, page, "Not redundant: web1")
	end := testenv.InSentence(h.site, page, "OK: … Before")
	h.expect("curl http://127.0.0.1:8065/", []string{master, alarm, alarm, end, end})
}

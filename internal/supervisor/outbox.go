package supervisor

import (
	"container/list"
	"encoding/json"
	"fmt"
	"sync"
)

// outbox is a queue in which a message replaces an older one of the same kind and key. Any number
// of goroutines may put messages; only one may take them.
type outbox struct {
	mu      sync.Mutex
	queue   *list.List             // of queued, in order of delivery; guarded by mu
	waiting map[name]*list.Element // the elements of queue; guarded by mu
	closed  bool                   // guarded by mu
	changed sync.Cond              // of mu: a message was put, or the outbox was closed
}

// name identifies the messages that replace one another.
type name struct{ kind, key string }

type queued struct {
	name name
	data []byte // a Message in JSON
}

// outgoing is a Message before its body is encoded.
type outgoing struct {
	Kind string `json:"kind"`
	Body any    `json:"body"`
}

func newOutbox() *outbox {
	o := &outbox{queue: list.New(), waiting: make(map[name]*list.Element)}
	o.changed.L = &o.mu
	return o
}

func (o *outbox) put(kind, key string, body any) error {
	data, err := json.Marshal(outgoing{kind, body})
	if err != nil {
		return fmt.Errorf("encoding a %q message: %w", kind, err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return fmt.Errorf("sending a %q message: %w", kind, ErrClosed)
	}
	n := name{kind, key}
	if older, ok := o.waiting[n]; ok {
		o.queue.Remove(older)
	}
	o.waiting[n] = o.queue.PushBack(queued{n, data})
	o.changed.Signal()
	return nil
}

// take waits for the next message. It returns false if the outbox was closed.
func (o *outbox) take() ([]byte, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.queue.Len() == 0 && !o.closed {
		o.changed.Wait()
	}
	if o.closed {
		return nil, false
	}
	oldest := o.queue.Front()
	q := o.queue.Remove(oldest).(queued)
	delete(o.waiting, q.name)
	return q.data, true
}

func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.changed.Signal()
}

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
	mu      sync.Mutex                  // guards the following
	queue   *list.List                  // holds values of the type queued, in the order of delivery
	waiting map[messageID]*list.Element // has exactly one entry for each element of queue
	closed  bool
	changed sync.Cond // signaled when a message is put, and when the outbox is closed
}

// messageID identifies the messages that replace one another.
type messageID struct{ kind, key string }

// queued is a message that waits in an outbox.
type queued struct {
	id   messageID
	data []byte // a Message in JSON
}

// outgoing is a Message before its body is encoded.
type outgoing struct {
	Kind string `json:"kind"`
	Body any    `json:"body"`
}

func newOutbox() *outbox {
	o := &outbox{queue: list.New(), waiting: make(map[messageID]*list.Element)}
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
	id := messageID{kind, key}
	if older, ok := o.waiting[id]; ok {
		o.queue.Remove(older)
	}
	o.waiting[id] = o.queue.PushBack(queued{id, data})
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
	delete(o.waiting, q.id)
	return q.data, true
}

func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.changed.Signal()
}

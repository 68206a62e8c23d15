package ipvsbench

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// peakScene is something that happens to the servers of a pool.
type peakScene struct {
	name string
	// work is the time for which a request usually occupies a server. The clients send two a second for each server.
	work time.Duration
	play func(pool []*modelServer)
}

const (
	load70  = 350 * time.Millisecond
	load120 = 600 * time.Millisecond
)

var peakScenes = []peakScene{
	{name: "slow", play: func(pool []*modelServer) { behave(pool, behaviour{delay: 2 * time.Second}, 30*time.Second) }},
	{name: "health", play: func(pool []*modelServer) { behave(pool, behaviour{unhealthy: true}, 15*time.Second) }},
	{name: "pause", work: load70, play: func(pool []*modelServer) { pool[0].enqueue(6 * time.Second) }},
	{name: "overload", work: load70, play: func(pool []*modelServer) {
		behave(pool, behaviour{work: load120}, 30*time.Second)
	}},
	{name: "one-dies", play: func(pool []*modelServer) { kill(pool[:1]) }},
	{name: "one-lives", play: func(pool []*modelServer) { kill(pool[1:]) }},
}

// behaviour is how a server answers.
type behaviour struct {
	work      time.Duration // for one request at a time
	delay     time.Duration // of each answer
	unhealthy bool          // only /health fails
}

// behave changes the behaviour of some servers for a time.
func behave(pool []*modelServer, b behaviour, d time.Duration) {
	for _, s := range pool {
		usual := s.behaviour.Swap(&b)
		time.AfterFunc(d, func() { s.behaviour.Store(usual) })
	}
}

// kill closes the ports and the connections of some servers.
func kill(pool []*modelServer) {
	for _, s := range pool {
		_ = s.Close()
	}
}

// modelServer is a web server with one queue. It uses no processor time for its work.
type modelServer struct {
	http.Server
	behaviour atomic.Pointer[behaviour]

	mu     sync.Mutex
	doneAt time.Time // when the queue will be empty
}

// enqueue adds work, and returns how long it takes until that is done.
func (s *modelServer) enqueue(work time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := max(time.Until(s.doneAt), 0) + work
	s.doneAt = time.Now().Add(wait)
	return wait
}

// ServeHTTP lets a health check wait in the queue like a request. Lasting connections get their answers at once.
func (s *modelServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b := s.behaviour.Load()
	switch r.URL.Path {
	case "/work":
		letRun(s.enqueue(b.work) + b.delay)
	case "/health":
		letRun(s.enqueue(0) + b.delay)
		if b.unhealthy {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
}

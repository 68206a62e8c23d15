package director

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// trouble is what is wrong with the network of a simulation.
type trouble string

const (
	sound       trouble = "sound"
	lossy       trouble = "losing requests, answers and messages"
	filtered    trouble = "dropping connections"
	partitioned trouble = "partitioned"
)

// simulatedNetwork passes requests from one director to the other by a call, because TLS would double the cost of a
// simulation.
type simulatedNetwork struct {
	seed uint64

	mu      sync.Mutex
	trouble trouble
	links   map[string]*simulatedLink // of the directors that live, by node
}

func (sn *simulatedNetwork) locked(f func()) {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	f()
}

func (sn *simulatedNetwork) state() (t trouble) {
	sn.locked(func() { t = sn.trouble })
	return t
}

// loses reports whether a packet is lost. That depends on the time, but not on the order of the goroutines, so a seed
// repeats it.
func (sn *simulatedNetwork) loses(from, what string) bool {
	if sn.state() != lossy {
		return false
	}
	h := fnv.New64()
	fmt.Fprint(h, from, what, time.Now().UnixMilli())
	random := rand.NewPCG(sn.seed, h.Sum64())
	return random.Uint64()%5 == 0 // one in five
}

func (sn *simulatedNetwork) connector(name string) pairsync.Connector {
	return func(server api.Partner, _ api.Admitter, env nodeview.Env) pairsync.Link {
		l := &simulatedLink{simulatedNetwork: sn, name: name, server: server, env: env}
		sn.locked(func() { sn.links[name] = l })
		return l
	}
}

// lossyPeers loses some of the messages of a director.
type lossyPeers struct {
	peermsg.Link
	network *simulatedNetwork
	name    string
}

func (l lossyPeers) Send(paths []peermsg.Path, datagrams [][]byte) {
	if !l.network.loses(l.name, "message") {
		l.Link.Send(paths, datagrams)
	}
}

// simulatedLink implements pairsync.Link.
type simulatedLink struct {
	*simulatedNetwork
	name   string
	server api.Partner
	env    nodeview.Env
	keys   []secret.Key // guarded by mu
}

func (l *simulatedLink) UseKeys(keys []secret.Key) error {
	l.locked(func() { l.keys = keys })
	return nil
}

func (l *simulatedLink) Close() {}

func (l *simulatedLink) Keyed() (keyed bool) {
	l.locked(func() { keyed = len(l.keys) > 0 })
	return keyed
}

func (l *simulatedLink) Client(other peermsg.Peer, by string) api.Partner {
	return simulatedClient{l, other.Node, by}
}

type simulatedClient struct {
	from   *simulatedLink
	to, by string
}

func (c simulatedClient) Exchange(ctx context.Context, ours api.Exchange) (api.Exchange, error) {
	return call(ctx, c, "exchange", ours, api.Partner.Exchange)
}

func (c simulatedClient) Apply(ctx context.Context, r api.ReconfigureRequest) (api.ReloadResult, error) {
	what := fmt.Sprint("apply", r.DryRun, r.Previous)
	return call(ctx, c, what, r, api.Partner.Apply)
}

func (c simulatedClient) Keep(ctx context.Context) (api.ConfirmResult, error) {
	const noRequest = 0
	keep := func(p api.Partner, ctx context.Context, _ int) (api.ConfirmResult, error) {
		return p.Keep(ctx)
	}
	return call(ctx, c, "keep", noRequest, keep)
}

func (c simulatedClient) Failover(ctx context.Context, r api.FailoverRequest) (api.FailoverResult, error) {
	return call(ctx, c, "failover", r, api.Partner.Failover)
}

func (c simulatedClient) Members(ctx context.Context, r api.MembersRequest) (api.Members, error) {
	return call(ctx, c, "members", r, api.Partner.Members)
}

func (c simulatedClient) History(ctx context.Context) (api.History, error) {
	const noRequest = 0
	history := func(p api.Partner, ctx context.Context, _ int) (api.History, error) { return p.History(ctx) }
	return call(ctx, c, "history", noRequest, history)
}

// dial returns the link of the other director, if both live and have the same key.
func (c simulatedClient) dial(ctx context.Context) (to *simulatedLink, err error) {
	l := c.from
	if t := l.state(); t == filtered || t == partitioned {
		sleepErr := syncx.Sleep(ctx, 3*time.Second)
		return nil, errors.Join(sleepErr, context.DeadlineExceeded)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	to = l.links[c.to]
	bothLive := l.links[l.name] == l && to != nil
	if !bothLive || len(to.keys) == 0 || len(l.keys) == 0 {
		return nil, errors.New("connection refused")
	}
	theyAcceptOurs := slices.Contains(to.keys, l.keys[0])
	weAcceptTheirs := slices.Contains(l.keys, to.keys[0])
	if !theyAcceptOurs || !weAcceptTheirs {
		return nil, secret.ErrOtherKey
	}
	return to, nil
}

// call passes a request to the method handle of the other director. The network may lose the request or the answer.
func call[Request, Answer any](
	ctx context.Context, c simulatedClient, what string, request Request,
	handle func(api.Partner, context.Context, Request) (Answer, error),
) (none Answer, err error) {
	to, err := c.dial(ctx)
	if err != nil {
		return none, err
	}
	if c.from.loses(c.from.name, what) {
		return none, errors.New("the request was lost")
	}
	ctx, cancel := context.WithCancel(asUser(ctx, c.by))
	defer cancel()
	stopWatching := context.AfterFunc(to.env.Background, cancel)
	defer stopWatching()
	answer, err := handle(to.server, ctx, throughJSON(request))
	if c.from.loses(c.to, "answer to "+what) {
		return none, errors.New("the answer was lost")
	}
	return throughJSON(answer), err
}

// throughJSON returns what the receiver of a value gets.
func throughJSON[T any](sent T) (received T) {
	data, err := json.Marshal(sent)
	if err != nil {
		panic(err)
	}
	if err := json.Unmarshal(data, &received); err != nil {
		panic(err)
	}
	return received
}

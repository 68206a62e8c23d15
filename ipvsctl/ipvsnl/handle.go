package ipvsnl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Handle accesses the IPVS table of one network namespace. It is safe for concurrent use, but executes one call
// at a time, because the kernel has one lock for all tables.
type Handle struct {
	dial       func() (wire, error)
	loadModule func(context.Context)

	mu        sync.Mutex
	link      *link // nil until needed, and after a failure
	loadTried bool  // loadModule was called, and the netlink family has not been found since
	closed    bool
}

var _ ipvsctl.Handle = (*Handle)(nil)

// Open returns a Handle for the caller's network namespace. If the kernel has no IPVS, the error wraps
// ipvsctl.ErrUnavailable and includes a remedy. The Handle continues to work after the module ip_vs was unloaded
// and loaded again.
func Open() (*Handle, error) { return OpenNetNS(0) }

// OpenNetNS is like Open for the network namespace of a file descriptor. The descriptor must stay open as long as
// the Handle is in use.
func OpenNetNS(fd int) (*Handle, error) {
	dialNetNS := func() (wire, error) { return dial(fd) }
	return open(dialNetNS, loadModule)
}

// New returns a Handle like Open, but does not access the kernel before the first call. So it does not load the
// module ip_vs on a host that may not need it.
func New() *Handle {
	dialOwnNetNS := func() (wire, error) { return dial(0) }
	return &Handle{dial: dialOwnNetNS, loadModule: loadModule}
}

func open(dial func() (wire, error), loadModule func(context.Context)) (*Handle, error) {
	h := &Handle{dial: dial, loadModule: loadModule}
	ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
	defer cancel()
	// An empty transaction opens the socket and finds the netlink family.
	doNothing := func(*link) error { return nil }
	if err := h.transact(ctx, doNothing); err != nil {
		_ = h.Close()
		return nil, err
	}
	return h, nil
}

// Close implements ipvsctl.Handle.
func (h *Handle) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	return h.closeLink()
}

// closeLink closes the link, if there is one. The caller must hold h.mu.
func (h *Handle) closeLink() error {
	if h.link == nil {
		return nil
	}
	err := h.link.conn.Close()
	h.link = nil
	return err
}

// transact calls fn with a link that has the current number of the netlink family. It discards the link after any error
// that is not a verdict of the kernel. It also discards the link after ctx has ended, because the cancellation might
// still change the socket's deadline.
func (h *Handle) transact(ctx context.Context, fn func(*link) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return fmt.Errorf("using the ipvs handle: %w", os.ErrClosed)
	}
	if h.link == nil {
		w, err := h.dial()
		if err != nil {
			return err
		}
		h.link = newLink(w)
	}

	err := h.link.resolve(ctx)
	if errors.Is(err, ipvsctl.ErrUnavailable) && !h.loadTried {
		h.loadTried = true
		h.loadModule(ctx)
		err = h.link.resolve(ctx)
	}
	if err == nil {
		h.loadTried = false
		err = fn(h.link)
	}

	ctxErr := ctx.Err()
	_, refused := isVerdict(err)
	linkFailed := err != nil && !refused
	if ctxErr != nil || linkFailed {
		_ = h.closeLink()
	}
	interrupted := err != nil && ctxErr != nil
	if interrupted && !errors.Is(err, ctxErr) {
		err = fmt.Errorf("%w: %w", ctxErr, err)
	}
	return err
}

// Read implements ipvsctl.Handle.
func (h *Handle) Read(ctx context.Context) (ipvsctl.LiveTable, error) {
	return h.read(ctx, func(l *link) (ipvsctl.LiveTable, error) { return l.list(ctx) })
}

// ReadServices implements ipvsctl.Handle.
func (h *Handle) ReadServices(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	return h.read(ctx, func(l *link) (ipvsctl.LiveTable, error) {
		if len(keys) > maxSingleReads {
			return l.listAndFilter(ctx, keys)
		}
		return l.getEach(ctx, keys)
	})
}

// read adds the destinations to the services that find returns.
func (h *Handle) read(
	ctx context.Context, find func(*link) (ipvsctl.LiveTable, error),
) (table ipvsctl.LiveTable, err error) {
	err = h.transact(ctx, func(l *link) error {
		if table, err = find(l); err != nil {
			return err
		}
		return l.addDests(ctx, table)
	})
	if err != nil {
		return nil, err
	}
	table.Sort()
	return table, nil
}

// maxSingleReads is the largest number of services that ReadServices reads one by one. For more, it reads the list of
// all services. Before a takeover, the table contains none of the requested services, so the list is short.
const maxSingleReads = 200

// list reads all services without their destinations.
func (l *link) list(ctx context.Context) (ipvsctl.LiveTable, error) {
	key := func(s ipvsctl.LiveService) ipvsctl.ServiceKey { return s.Key }
	services, err := list(ctx, l, newRequest(cmdGetService), decodeService, key)
	return services, explain("listing the services", err)
}

// listAndFilter reads all services and returns those with the given keys.
func (l *link) listAndFilter(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	wanted := make(map[ipvsctl.ServiceKey]bool, len(keys))
	for _, key := range keys {
		wanted[key] = true
	}
	all, err := l.list(ctx)
	if err != nil {
		return nil, err
	}
	unwanted := func(s ipvsctl.LiveService) bool { return !wanted[s.Key] }
	return slices.DeleteFunc(all, unwanted), nil
}

// getEach reads the given services one by one, and skips those that do not exist.
func (l *link) getEach(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	found := make(ipvsctl.LiveTable, 0, len(keys))
	for _, key := range keys {
		b := newRequest(cmdGetService)
		b.service(&ipvsctl.Service{Key: key}, keyOnly)
		answers, err := l.ask(ctx, 0, b)
		if errors.Is(err, syscall.ESRCH) {
			continue
		}
		if err != nil {
			return nil, explain(fmt.Sprintf("reading service %v", key), err)
		}
		for _, m := range answers {
			service, err := decodeService(m.Data)
			if err != nil {
				return nil, err
			}
			found = append(found, service)
		}
	}
	return found, nil
}

// addDests reads the destinations of each service. One request lists the destinations of only one service, and a socket
// handles only one such request at a time.
func (l *link) addDests(ctx context.Context, table ipvsctl.LiveTable) error {
	var b buffer
	for i := range table {
		live := &table[i]
		b = b[:0]
		b.header(cmdGetDest)
		b.service(&live.Service, keyOnly)
		decode := func(data []byte) (ipvsctl.LiveDest, error) {
			return decodeDest(data, live.Key.AddressFamily())
		}
		key := func(d ipvsctl.LiveDest) ipvsctl.DestKey { return d.Key }
		dests, err := list(ctx, l, b, decode, key)
		if err != nil {
			return explain(fmt.Sprintf("listing the destinations of service %v", live.Key), err)
		}
		live.Dests = dests
	}
	return nil
}

// loadModule loads ip_vs with the program that the kernel itself uses. Since Linux 5.15 the kernel loads the module by
// itself when a program asks for the netlink family. If loading fails, for example in a container, the family stays
// missing, and the resulting error includes a remedy.
func loadModule(ctx context.Context) { _ = LoadModule(ctx, "ip_vs") }

// LoadModule loads a kernel module with the program that the kernel itself uses. It's for modules that the kernel never
// loads on demand, such as ip_vs_ftp.
func LoadModule(ctx context.Context, name string) error {
	modprobe, err := os.ReadFile("/proc/sys/kernel/modprobe")
	if err != nil {
		return fmt.Errorf("loading %s: %w", name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	program := strings.TrimSpace(string(modprobe))
	args := []string{program, "-q", "--", name}
	result, err := script.Run(ctx, script.Command{Args: args, User: "root"})
	switch {
	case err != nil:
		return fmt.Errorf("loading %s: %w", name, err)
	case result.Exit != 0:
		return fmt.Errorf("loading %s: %s exited with status %d", name, program, result.Exit)
	}
	return nil
}

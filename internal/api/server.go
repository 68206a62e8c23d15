package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"
)

// Backend handles the requests of the API. Its methods may be called concurrently. CallerOf returns who sent a request.
type Backend interface {
	// Status returns the current state, read from the kernel and the other processes.
	Status(ctx context.Context) (Status, error)
	// Reload reads the config again and applies what changed. If the config is refused, the reasons are reported
	// in the result, not as an error.
	Reload(ctx context.Context) (ReloadResult, error)
	// Events returns the selected events.
	Events(ctx context.Context, request EventsRequest) (EventsResult, error)
	// Reconfigure is Reload with options.
	Reconfigure(ctx context.Context, request ReconfigureRequest) (ReloadResult, error)
	// Confirm keeps a change that would otherwise be undone.
	Confirm(ctx context.Context, request ConfirmRequest) (ConfirmResult, error)
	// Failover hands over without losing a packet, and waits until that is done. If no other node takes over, the
	// reason is reported in the result, not as an error.
	Failover(ctx context.Context, request FailoverRequest) (FailoverResult, error)
	// Failback returns virtual routers to their preferred nodes, if this node is their master or may become their
	// master.
	Failback(ctx context.Context, request FailbackRequest) (FailoverResult, error)
	// Maintenance switches maintenance mode on or off, and waits until that is done.
	Maintenance(ctx context.Context, request MaintenanceRequest) (MaintenanceResult, error)
	// NoteDrill adds a journal entry about a drill, and returns it.
	NoteDrill(ctx context.Context, note DrillNote) (DrillNote, error)
	// Checks returns the checks of a real server and their recent results. The server is given as an address, with or
	// without a port.
	Checks(ctx context.Context, real string) (ChecksReport, error)
	// Order overrides a real server's settings. It returns the state of the server once the kernel
	// has the change.
	Order(ctx context.Context, order Order) (Server, error)
	// Zero resets the counters of one service or of all.
	Zero(ctx context.Context, request ZeroRequest) (ZeroResult, error)
	// Upgrade switches to the program on disk. It returns only if the upgrade is refused.
	Upgrade(ctx context.Context) (UpgradeResult, error)
	// Server reads one real server from the kernel.
	Server(ctx context.Context, service, real string) (Server, error)
	// Machine is Order for all services of a machine. If one of them would lose its quorum, that is reported in the
	// result, not as an error.
	Machine(ctx context.Context, order MachineOrder) (Machine, error)
	// Members returns the place of real servers in their pools. With a pair key, a backup asks the master.
	Members(ctx context.Context, request MembersRequest) (Members, error)
	// Token issues the tokens with which nodes and real servers can join the pair.
	Token(ctx context.Context, request TokenRequest) (TokenResult, error)
}

// SocketName is the name of the API socket in the run directory.
const SocketName = "haldir.sock"

const (
	// requestTimeout limits how long a request may take.
	requestTimeout = 30 * time.Second
	// HandoverBound limits how long a request with a handover may take. It allows for three times the longest advert
	// interval, one more second, and the takeover.
	HandoverBound = 150 * time.Second
	// maxRequest is the longest body of a request without files, in bytes.
	maxRequest = 64 << 10
	// stopTimeout is how long the server waits for open requests when it stops.
	stopTimeout = time.Second
	dialTimeout = time.Second
)

// The modes of the API socket.
const (
	ownerOnly     fs.FileMode = 0o600
	ownerAndGroup fs.FileMode = 0o660
)

// Listen opens the Unix socket of the API, which only its owner can connect to. It replaces an
// abandoned socket file. A socket in use, or any other kind of file, is an error.
func Listen(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("creating the directory of the API socket: %w", err)
	}
	if err := removeAbandoned(path); err != nil {
		return nil, err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("opening the API socket: %w", err)
	}
	if err := os.Chmod(path, ownerOnly); err != nil {
		err = fmt.Errorf("restricting the API socket: %w", err)
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Share lets the members of a group connect to the API socket. The previous group loses that access. With an empty
// name, or after an error, only the owner can connect.
func Share(path, group string) error {
	if err := os.Chmod(path, ownerOnly); err != nil {
		return err
	}
	const sameOwner = -1
	if group == "" {
		return os.Chown(path, sameOwner, os.Getegid())
	}
	found, err := user.LookupGroup(group)
	if err != nil {
		return err
	}
	gid, err := strconv.Atoi(found.Gid)
	if err != nil {
		return err
	}
	if err := os.Chown(path, sameOwner, gid); err != nil {
		return err
	}
	return os.Chmod(path, ownerAndGroup)
}

// removeAbandoned removes an abandoned socket file.
func removeAbandoned(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("looking for an old API socket: %w", err)
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("listening on %s: not a socket: %w", path, fs.ErrExist)
	}
	conn, err := net.DialTimeout("unix", path, dialTimeout)
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Errorf("listening on %s: in use by another haldir: %w", path, fs.ErrExist)
	case !isStaleSocket(err):
		return fmt.Errorf("checking whether %s is in use: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the abandoned API socket: %w", err)
	}
	return nil
}

// Serve answers requests on listener until ctx ends.
func Serve(ctx context.Context, listener net.Listener, backend Backend, log *slog.Logger) error {
	handler := authorize(routes(backend, log))
	return serveOn(ctx, listener, handler, log)
}

func serveOn(ctx context.Context, listener net.Listener, handler http.Handler, log *slog.Logger) error {
	server := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: requestTimeout,
		ReadTimeout:       requestTimeout,
		WriteTimeout:      2 * requestTimeout,
		IdleTimeout:       requestTimeout,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext:       withCaller,
	}
	Bound(server)
	defer server.Close()

	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	select {
	case err := <-ended:
		return fmt.Errorf("serving the API: %w", err)
	case <-ctx.Done():
	}

	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = server.Shutdown(stopCtx) // Close ends the requests that take longer
	<-ended
	return nil
}

// failure is the body of an unsuccessful response.
type failure struct {
	Error string `json:"error"` // what is wrong, and how to correct it
}

// respond sends body as JSON, or an error response if err is not nil.
func respond(w http.ResponseWriter, log *slog.Logger, body any, err error) {
	var data []byte
	if err == nil {
		if data, err = json.Marshal(body); err != nil {
			log.Error("cannot encode an API response", "error", err)
		}
	}
	switch {
	case errors.Is(err, ErrInvalid):
		refuse(w, http.StatusBadRequest, err.Error())
	case err != nil:
		refuse(w, http.StatusInternalServerError, err.Error())
	default:
		write(w, http.StatusOK, data)
	}
}

// refuse sends an error response.
func refuse(w http.ResponseWriter, status int, message string) {
	data, _ := json.Marshal(failure{Error: message}) // encoding a string cannot fail
	write(w, status, data)
}

// write sends a response. It ignores errors, because the client may have disconnected.
func write(w http.ResponseWriter, status int, data []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n'))
}

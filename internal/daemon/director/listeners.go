package director

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
)

// listeners holds the director's listening sockets: the API, the web server and those for other hosts' claims to our
// VIPs. The sockets for talking to other nodes are in Options.
type listeners struct {
	config *config.Config // the config that syncListeners last applied; nil before its first call
	socket apiSocket
	web    webServer
	claims claimListener
}

func (l *listeners) init(d *Director) {
	l.socket = apiSocket{env: d.env, listen: d.Listen, run: d.files.run, backend: d.backend}
	names := func() []string {
		host, _ := os.Hostname() // after an error, the other names still work
		c := d.reloader.State().Config
		return append([]string{host, c.Node}, c.API.Hosts...)
	}
	l.web = webServer{env: d.env, node: d.backend, names: names, end: func() {}}
	l.claims = claimListener{
		host:      d.Host,
		env:       d.env,
		received:  make(chan arp.Claim, 64),
		listening: make(map[string]bool),
	}
}

// syncListeners updates the web server's address, the API socket's group and the claim listeners if the config has
// changed.
func (d *Director) syncListeners() {
	l := &d.listeners
	c := d.index.Config
	if l.config == c {
		return
	}
	l.config = c
	l.web.serve(c.API.Listen)
	l.socket.setGroup(c.API.Group)
	l.claims.configure(d.roles.effective())
}

var (
	socketRemoved = problems.Kind{
		Log:   "another program has removed the socket of the API; opening it again",
		Level: slog.LevelError,
		After: ": if it has emptied the run directory, the next stop will not restore kernel parameters " +
			"(haldir upgrade ends this report)",
	}
	socketUnopened = problems.Kind{
		Log:   "cannot open the socket of the API again; retrying",
		Level: slog.LevelError,
		Quiet: true,
	}
)

// apiSocket manages the Unix socket on which the API listens.
type apiSocket struct {
	env     nodeview.Env
	listen  func(path string) (net.Listener, error)
	run     *statefile.Folder
	backend api.Backend

	configured string // the path that the config asks for
	path       string // the path that the listener reports; empty until the socket is open
	group      string // the group whose members may read the status; empty if there is none
}

// pathOf returns where the API socket belongs under config c: at api.socket if that's set, and otherwise in the run
// directory.
func (s *apiSocket) pathOf(c *config.Config) string {
	return cmp.Or(c.API.Socket, s.run.Path(api.SocketName))
}

// open opens the API socket. If something other than a socket is at the default path, it's moved aside. A file at a
// configured path is left alone, because it may belong to other software.
func (s *apiSocket) open(c *config.Config) (net.Listener, error) {
	s.configured = s.pathOf(c)
	info, err := os.Lstat(s.configured)
	notSocket := err == nil && info.Mode().Type() != fs.ModeSocket
	atDefaultPath := s.configured == s.run.Path(api.SocketName)
	if notSocket && atDefaultPath {
		damaged := &statefile.Damaged{Path: s.configured, Err: errors.New("it is not a socket")}
		s.run.SetAsideDamaged("the socket of the API takes its place", damaged)
	}
	listener, err := s.listen(s.configured)
	if err != nil {
		return listener, err
	}
	s.path = listener.Addr().String()
	s.setGroup(c.API.Group)
	return listener, nil
}

// setGroup gives a Unix group access to the API socket, replacing the previous group. An empty name ends the sharing.
func (s *apiSocket) setGroup(group string) {
	if group == s.group {
		return
	}
	if err := api.Share(s.configured, group); err != nil {
		s.env.Log.Error("cannot share the API socket; only root can read the status", "group", group, "error", err)
	}
	s.group = group
}

// restore reopens the API socket if its file has been deleted. Otherwise commands would report that haldir isn't
// running.
func (s *apiSocket) restore() {
	if s.path == "" {
		return
	}
	if _, err := os.Lstat(s.path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	s.env.Problems.Set(socketRemoved, errors.New("another program has removed the socket of the API"))
	listener, err := s.listen(s.path)
	s.env.Problems.Set(socketUnopened, err)
	if err != nil {
		return
	}
	group := s.group
	s.group = "" // the new socket is not shared yet
	s.setGroup(group)
	s.env.Go(func() { _ = api.Serve(s.env.Background, listener, s.backend, s.env.Log) })
}

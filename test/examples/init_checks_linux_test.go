package examples

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// haproxyInMode passes everything to the backend. Its argument is http or tcp.
const haproxyInMode = `listen web
	mode %s
	bind *:80
	timeout client 5m
	timeout server 5m
	timeout connect 5s
	server backend 192.0.2.11:80
`

const nginxAsProxy = `daemon off;
pid /run/nginx.pid;
worker_processes 2;
events {}
http {
	access_log off;
	server { listen 80; location / { proxy_pass http://192.0.2.11; } }
}
`

// unboundAlone has no upstream: it refuses all names but its built-in ones.
const unboundAlone = `server:
  do-daemonize: no
  use-syslog: no
  interface: 0.0.0.0
  interface-automatic: yes
  local-zone: "." refuse
`

// setUpPostfix gives Postfix a queue of its own, and only the services that it needs to greet a client.
const setUpPostfix = `mkdir /run/queue /var/lib/postfix; chown postfix /var/lib/postfix
printf '%s\n' 'compatibility_level = 3.6' 'queue_directory = /run/queue' 'myhostname = mail.example' \
	'inet_protocols = ipv4' 'maillog_file = /var/log/mail.log' 'alias_maps =' >/etc/postfix/main.cf
printf '%s\n' 'smtp inet n - n - - smtpd' 'rewrite unix - - n - - trivial-rewrite' 'anvil unix - - n - 1 anvil' \
	'proxymap unix - - n - - proxymap' 'postlog unix-dgram n - n - 1 postlogd' >/etc/postfix/master.cf
postfix check`

// backend is the web server behind the proxies.
type backend struct {
	connections atomic.Int64
	slow        atomic.Bool
}

// slowAnswer is longer than any of haldir init's checks would wait, even for all of its attempts.
const slowAnswer = 6 * time.Second

func (s *site) addBackend() *backend {
	b := new(backend)
	server := &http.Server{
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if b.slow.Load() {
				_ = syncx.Sleep(r.Context(), slowAnswer) // it only ends early if the client has left
			}
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				b.connections.Add(1)
			}
		},
	}
	go server.Serve(s.host("backend").plug("eth0", "lan", "192.0.2.11/24").Listen(":80"))
	s.Cleanup(func() { server.Close() })
	return b
}

// router returns the status of the host's virtual router, which is empty until haldir answers.
func (h host) router() api.RouterStatus {
	status, err := h.API().Status(h.site.Context())
	if err != nil || len(status.Routers) == 0 {
		return api.RouterStatus{}
	}
	return status.Routers[0]
}

// awaitTrackers waits until the host's trackers have these states, in the order of the config.
func (h host) awaitTrackers(want ...api.Health) {
	h.site.Helper()
	h.site.Await(fmt.Sprint("the trackers of ", h.name, " to be ", want), func() (string, bool) {
		trackers := h.router().Trackers
		states := slicesx.Map(trackers, func(t api.TrackerStatus) api.Health { return t.State })
		return fmt.Sprintf("%+v", trackers), slices.Equal(states, want)
	})
}

// The last tracker has to notice a frozen server.
func TestInitPicksTheCheckForARealServer(t *testing.T) {
	t.Parallel()
	const haproxy = "haproxy -W -db -f /run/server.conf"
	tests := map[string]struct {
		program, config, setUp, command string
		port                            int
		known                           bool // haldir init finds it without --port
		relays                          bool // the backend gets the checks' connections
		want                            []string
	}{
		"HAProxy in HTTP mode": {
			program: "haproxy", config: fmt.Sprintf(haproxyInMode, "http"), command: haproxy, port: 80, known: true,
			want: []string{"process", track.TypePort},
		},
		"HAProxy in TCP mode": {
			program: "haproxy", config: fmt.Sprintf(haproxyInMode, "tcp"), command: haproxy, port: 80, known: true,
			relays: true, want: []string{"process", track.TypePort},
		},
		"nginx": {
			program: "nginx", config: nginxAsProxy, setUp: "mkdir /var/lib/nginx",
			command: "nginx -e stderr -c /run/server.conf", port: 80, known: true,
			want: []string{"process", track.TypePort},
		},
		"Unbound": {
			program: "unbound", config: unboundAlone, command: "unbound -d -p -c /run/server.conf", port: 53,
			want: []string{"tcp", "dns"},
		},
		"Postfix": {
			program: "postfix", setUp: setUpPostfix, command: "$(postconf -h daemon_directory)/master -d", port: 25,
			want: []string{"tcp", "smtp"},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			testenv.Program(t, tt.program, tt.program)
			backend := s.addBackend()
			h := s.host("web1").plug("eth0", "lan", "192.0.2.2/24")
			h.Write("/run/server.conf", tt.config, 0o644)
			h.run(tt.setUp)
			server := h.Start(tt.command)
			h.await(fmt.Sprint("ss -Hltn sport = :", tt.port), "LISTEN")

			command := "haldir init 192.0.2.100 web2"
			if !tt.known {
				command += fmt.Sprint(" --port ", tt.port)
			}
			h.runLogged(command)
			text := config.Text{Name: testsite.ConfigPath, Text: h.run("cat " + testsite.ConfigPath)}
			written, err := load.Texts([]config.Text{text}, load.Options{Node: "client"})
			testenv.Must(t, err)
			types := slicesx.Map(written.VRRP[0].Track, func(t config.Tracker) string { return t.Check.Type })
			if !slices.Equal(types, tt.want) {
				t.Fatalf("the trackers are %q, want %q:\n%s", types, tt.want, text.Text)
			}

			// The comparison of answers is meant to reach the backend, unlike the trackers.
			h.Write(testsite.ConfigPath, strings.Replace(text.Text, "ports = [80]", "ports = [80], compare = []", 1), 0o600)
			h.Start("haldir run")
			states := slices.Repeat([]api.Health{api.HealthUp}, len(types))
			h.awaitTrackers(states...)
			server.Suspend()
			server.Suspend() // for any child that Postfix forked meanwhile
			states[len(states)-1] = api.HealthDown
			h.awaitTrackers(states...)
			server.Resume()
			states[len(states)-1] = api.HealthUp
			h.awaitTrackers(states...)
			if n := backend.connections.Load(); n > 0 && !tt.relays {
				t.Errorf("the backend got %d connections", n)
			}
		})
	}
}

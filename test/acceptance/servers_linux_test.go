package acceptance

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The pages leave the servers to the reader, or give them a file that closes each connection at once.

const (
	// serverHeader has the name of the proxy or the real server that has answered.
	serverHeader = "X-Server"
	// proxyPlaces is how many connections a proxy serves at a time.
	proxyPlaces = 100
	// largeSize is the size of the download through the narrow path.
	largeSize = 5000
	// slowAnswer is how long a real server takes while it has the file slow. That exceeds the timeout of its check.
	slowAnswer = 1500 * time.Millisecond
)

// backlog returns how many connections wait for a server. A proxy has room for a peak, so that its clients are served
// in order and their wait has a bound; test/proxies covers a queue that overflows. The backlog is short in the slow
// guest, and if host.hang fills it, because the time for that counts as a part of the outage.
func (r recipe) backlog() int {
	filled := r.hangs && !r.findsHangs()
	if r.balances() || filled {
		return 32
	}
	return 512
}

const nginxFile = `daemon off;
master_process off;
user root;
pid /run/nginx.pid;
events {}
http {
	access_log off;
	server {
		listen %s backlog=%d;%s
		add_header ` + serverHeader + ` $hostname;
		location / { if (-f /etc/haldir/slow) { rewrite ^ /slow last; } return 200 "served\n"; }
		location /health { if (-f /etc/haldir/stopping) { return 503; } rewrite ^ / last; }
		location /slow { auth_basic slow; auth_basic_user_file /dev/null; auth_delay %dms; error_page 401 = @served; }
		location @served { return 200 "served\n"; }
		location /large { root /etc/haldir; }
		location /download { root /etc/haldir; limit_rate 1k; output_buffers 1 1k; }
	}
}
`

// streamModule lets nginx answer datagrams.
const streamModule = "/usr/lib/nginx/modules/ngx_stream_module.so"

const nginxWithUDP = `load_module ` + streamModule + `;
%s
stream {
	server { listen %d udp; return $hostname; }
}
`

const haproxyFile = `global
	nbthread 1
	maxconn %d
listen web
	mode http
	timeout client 2m
	timeout server 2m
	timeout connect 5s
	bind *:80 backlog %d
	bind *:443
	monitor-uri /health
	http-response set-header ` + serverHeader + ` %s
	server application %s
`

// addNginx gives the host a web server, whose download lasts longer than any cell.
func (h *host) addNginx(port uint16) {
	firstPort, otherPorts := fmt.Sprint(port), ""
	if h.site.balances() {
		if h.site.layout.has(onlyIPv6) {
			firstPort = fmt.Sprintf("[::]:%d ipv6only=off", port)
		}
		for _, listener := range h.site.serviceOn(port).Listen[1:] {
			all := "*"
			if listener.Addr().Is6() {
				all = "[::]"
			}
			otherPorts += fmt.Sprintf(" listen %s:%d;", all, listener.Port())
		}
	}
	file := fmt.Sprintf(nginxFile, firstPort, h.site.backlog(), otherPorts, slowAnswer.Milliseconds())
	if listener, found := h.site.udpListener(); found {
		file = fmt.Sprintf(nginxWithUDP, file, listener.Port())
	}
	h.write("nginx.conf", file)
	h.write("large", strings.Repeat("x", largeSize))
	h.write("download", "")
	testenv.Must(h.site, os.Truncate(h.Disk+"/etc/download", 1<<20))
	h.setup += "mkdir /var/lib/nginx\n"
	h.server = h.Daemon("nginx -e stderr -c /etc/haldir/nginx.conf")
	h.port = port
}

func (h *host) addHAProxy(application netip.AddrPort) {
	file := fmt.Sprintf(haproxyFile, proxyPlaces, h.site.backlog(), h.Name, application)
	if h.site.dualStack {
		file = strings.NewReplacer("*:80", ":::80 v4v6", "*:443", ":::443 v4v6").Replace(file)
	}
	h.write("haproxy.cfg", file)
	h.server = h.Daemon("haproxy -db -f /etc/haldir/haproxy.cfg")
	h.port = h.site.service.Port()
}

// hang suspends the server. For a check of its port, it also fills the backlog, as the clients of a busy site would
// within a moment.
func (h *host) hang() {
	h.server.Suspend()
	if h.site.findsHangs() {
		return
	}
	// The clients wait already, and entering the namespace takes longer than a connection.
	h.Netns.Do(h.site, func() {
		for range h.site.backlog() + 1 {
			if !h.connects() {
				return
			}
		}
	})
}

// startServer returns when the server listens, from which the times of the manual count.
func (h *host) startServer() {
	h.server.Start()
	h.awaitServer()
}

func (h *host) awaitServer() { testenv.Await(h.site, "the server on "+h.Name, h.accepts) }

// accepts reports whether the kernel accepts a connection for the server.
func (h *host) accepts() (accepted bool) {
	h.Netns.Do(h.site, func() { accepted = h.connects() })
	return accepted
}

// connects is accepts for a caller in the namespace of the host.
func (h *host) connects() bool {
	listener := netip.AddrPortFrom(h.addresses[0], h.port)
	conn, err := net.DialTimeout("tcp", listener.String(), 200*time.Millisecond)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

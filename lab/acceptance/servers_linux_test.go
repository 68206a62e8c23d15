package acceptance

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The pages leave the servers to the reader, or give them a file that closes each connection at once.

// backlog is how many connections wait for a server that hangs.
const backlog = 32

const nginxFile = `daemon off;
master_process off;
user root;
pid /run/nginx.pid;
events {}
http {
	access_log off;
	server {
		listen %d backlog=%d;%s
		location / { return 200 "served\n"; }
		location /download { root /etc/haldir; limit_rate 1k; output_buffers 1 1k; }
	}
}
`

// streamModule lets nginx answer datagrams.
const streamModule = "/usr/lib/nginx/modules/ngx_stream_module.so"

const nginxWithUDP = `load_module ` + streamModule + `;
%s
stream {
	server { listen %d udp; return served; }
}
`

const haproxyFile = `global
	nbthread 1
	maxconn 200
listen web
	mode http
	timeout client 2m
	timeout server 2m
	timeout connect 5s
	bind *:80 backlog %d
	bind *:443
	monitor-uri /health
	server application %s
`

// addNginx gives the host a web server, whose download lasts longer than any cell.
func (h *host) addNginx(port uint16) {
	otherPorts := ""
	if h.site.balances() {
		for _, listener := range h.site.config.Services[0].Listen[1:] {
			otherPorts += fmt.Sprintf(" listen %d;", listener.Port())
		}
	}
	file := fmt.Sprintf(nginxFile, port, backlog, otherPorts)
	if listener, found := h.site.udpListener(); found {
		file = fmt.Sprintf(nginxWithUDP, file, listener.Port())
	}
	h.write("nginx.conf", file)
	h.write("download", "")
	testenv.Must(h.site, os.Truncate(h.Disk+"/etc/download", 1<<20))
	h.setup += "mkdir /var/lib/nginx\n"
	h.server = h.Daemon("nginx -e stderr -c /etc/haldir/nginx.conf")
	h.port = port
}

func (h *host) addHAProxy(application netip.AddrPort) {
	h.write("haproxy.cfg", fmt.Sprintf(haproxyFile, backlog, application))
	h.server = h.Daemon("haproxy -db -f /etc/haldir/haproxy.cfg")
	h.port = h.site.service.Port()
}

// hang suspends the server, and fills its backlog, as the clients of a busy site would within a moment. Until then, a
// check of its port still passes.
func (h *host) hang() {
	h.server.Suspend()
	listener := netip.AddrPortFrom(h.addresses[0], h.port)
	for range backlog + 1 {
		conn, err := h.Dial(net.Dialer{Timeout: 200 * time.Millisecond}, "tcp", listener.String())
		if err != nil {
			return
		}
		_ = conn.Close()
	}
}

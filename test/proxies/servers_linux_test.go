package proxies

import "strings"

// places is roughly how many clients each server can serve at a time.
const places = 32

// server is a proxy on port 80. Its logs are set up as in Debian's package, and go to its output or to /var/log/*.log.
type server struct {
	name, process string
	config        string // of /etc/proxy.conf, with BACKEND for the backend's address
	start, reload string
	otherLogs     string // a script that prints them
	inCI          bool
	// stopsAccepting is true if new clients stay in the kernel's queue while the server is full. The others accept
	// clients that they can't serve, so they keep the VIP.
	stopsAccepting  bool
	replacesWorkers bool // in a reload
	passesOn        bool // every connection reaches the backend, even an empty one
}

// The backlogs are short, so that a crowd overflows them.
var servers = []server{
	haproxy("haproxy", "http"),
	haproxy("haproxy-tcp", "tcp"),
	{
		name: "nginx", process: "nginx", inCI: true, replacesWorkers: true,
		start:  "nginx -e stderr -c /etc/proxy.conf",
		reload: "kill -HUP $(pgrep -ox nginx)",
		config: `daemon off;
user www-data;
pid /run/nginx.pid;
events { worker_connections 80; }
http {
	access_log /var/log/access.log;
	server {
		listen 80 backlog=16;
		location / { proxy_pass http://BACKEND; proxy_buffering off; }
	}
}
`,
	},
	{
		name: "apache", process: "apache2", stopsAccepting: true, replacesWorkers: true,
		start:  "apache2 -DFOREGROUND -f /etc/proxy.conf",
		reload: "kill -USR1 $(pgrep -ox apache2)",
		config: `ServerRoot /usr/lib/apache2
LoadModule mpm_event_module modules/mod_mpm_event.so
LoadModule authz_core_module modules/mod_authz_core.so
LoadModule proxy_module modules/mod_proxy.so
LoadModule proxy_http_module modules/mod_proxy_http.so
ServerName web
User www-data
Group www-data
DefaultRuntimeDir /run
PidFile /run/apache2.pid
ErrorLog /var/log/error.log
CustomLog /var/log/access.log "%h %r %>s"
Listen 80
ListenBacklog 16
StartServers 1
ThreadsPerChild 32
MaxRequestWorkers 32
MinSpareThreads 1
MaxKeepAliveRequests 0
ProxyPass / http://BACKEND/ flushpackets=on
`,
	},
	{
		name: "caddy", process: "caddy", // which has no connection limit, except for its file descriptors
		start:  "env HOME=/var/lib prlimit --nofile=100 caddy run --adapter caddyfile --config /etc/proxy.conf",
		reload: "HOME=/var/lib caddy reload --force --adapter caddyfile --config /etc/proxy.conf",
		config: ":80 {\n\tlog\n\treverse_proxy BACKEND\n}\n",
	},
	{
		name: "varnish", process: "varnishd",
		start: "varnishd -F -a :80 -f /etc/proxy.conf -s malloc,16m -l 2m " +
			"-p listen_depth=16 -p thread_pools=1 -p thread_pool_min=20 -p thread_pool_max=80",
		reload:    "varnishadm -t 60 vcl.load next /etc/proxy.conf; varnishadm vcl.use next",
		otherLogs: "varnishncsa -d",
		config: `vcl 4.1;
backend default { .host = "BACKEND"; }
sub vcl_recv { return (pass); }
`,
	},
}

func haproxy(name, mode string) server {
	return server{
		name: name, process: "haproxy", inCI: true, stopsAccepting: true, replacesWorkers: true, passesOn: mode == "tcp",
		start:  "haproxy -W -db -f /etc/proxy.conf",
		reload: "kill -USR2 $(pgrep -ox haproxy)",
		config: strings.ReplaceAll(`global
	user nobody
	nbthread 1
	maxconn 32
	log stdout format raw local0
listen web
	mode MODE
	log global
	option MODElog
	option dontlognull
	timeout connect 5s
	timeout client 2m
	timeout server 2m
	bind :80 backlog 16
	server application BACKEND
`, "MODE", mode),
	}
}

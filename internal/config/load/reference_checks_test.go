package load

import (
	"github.com/haldir-lb/haldir/healthcheck"
)

func checkChapter(title, intro string, types []string, keys ...key) chapter {
	return chapter{title: title, header: checkKeys.header, intro: intro, keys: keys, types: types}
}

func checkChapters() []chapter {
	text := custom("a string")
	pem := custom("the absolute path of a PEM file")
	hex := custom("pairs of hexadecimal digits")
	identifier := custom("a string of 1 to 63 bytes")
	return []chapter{
		checkChapter("Health checks",
			"[service.check] tells haldir how to check a service's real servers. Without it, the servers aren't "+
				"checked and always get connections. To run several checks, give each one its own [[service.check]] "+
				"header. See docs/healthchecks.md.\n\n"+
				"The settings in this section are shared by several check types. The sections that follow cover the "+
				"type-specific ones.",
			nil,
			key{
				name:   "type",
				kind:   oneOf(checkTypes()),
				preset: `"tcp"`,
				sample: `"http"`,
				help: `The kind of check to run. "tcp" passes if the server accepts a connection, and "ping" only ` +
					"proves that the host is up. For an example of each type, see docs/reference/checks.md.",
			},
			key{
				name:   "port",
				kind:   integer{1, 65535},
				sample: "8080",
				help: `The port to check, if it isn't the one that clients use. An "agent" check requires it. ` +
					"Default: the real server's port.",
			},
			key{
				name:   "every",
				kind:   everySpan,
				preset: `"2s"`,
				sample: `"5s"`,
				help: "How often each real server is checked. A shorter time detects failures sooner, but puts " +
					"more load on the servers.",
			},
			key{
				name:   "timeout",
				kind:   timeoutSpan,
				sample: `"500ms"`,
				help: "How long haldir waits for a health check to finish. A check doesn't run again until its " +
					"previous run has ended. Default: \"1s\", or `every` if that's shorter.",
			},
			key{
				name:   "fall",
				kind:   integer{1, 100},
				preset: "3",
				sample: "5",
				help:   "How many consecutive failures it takes to mark a real server down.",
			},
			key{
				name:   "rise",
				kind:   integer{1, 100},
				preset: "2",
				sample: "5",
				help: "How many consecutive successes it takes to mark a real server up again. When haldir has " +
					"just started, one success is enough.",
			},
			key{
				name:   "every_doubt",
				kind:   everySpan,
				sample: `"500ms"`,
				help: "Replaces `every` while the latest results contradict the server's state, for example after a " +
					"healthy server's first failure, so that haldir can confirm the change sooner. It counts from " +
					"the start of the previous check. Default: `timeout` or a quarter of `every`, whichever is " +
					"longer.",
			},
			key{
				name:   "every_down",
				kind:   everySpan,
				sample: `"10s"`,
				help: "Replaces `every` while the real server is down. Shorten it to notice a recovery sooner. " +
					"Default: twice `every`.",
			},
			key{
				name:   "every_steady",
				kind:   everySpan,
				sample: `"10s"`,
				help: "Replaces `every` once a real server has gone ten minutes without a failure. Lengthen it to " +
					"check stable servers less often. Default: the same as `every`.",
			},
			key{
				name:   "flap_damping",
				kind:   boolean{},
				preset: "true",
				help: "Holds back a real server that keeps going down. From its third failure within a few " +
					"minutes, the server needs two, four or eight times as many successes as `rise` to come back.",
			},
			key{
				name:   "via",
				kind:   oneOf{"real", "vip"},
				preset: `"real"`,
				sample: `"vip"`,
				help: `Which path the check takes. "real" connects straight to the real server's own address. ` +
					`"vip" connects to the VIP and has IPVS forward the check to this real server, as it would for a ` +
					"client, so it tests the forwarding too. The check still comes from the director, so it can't " +
					"test the return route to your clients.",
			},
			key{
				name:   "source",
				kind:   custom("a local IP address or interface name"),
				sample: `"eth1"`,
				help: "The local address or interface that checks are sent from. Default: chosen by the routing " +
					"table.",
			},
			key{
				name:   "reset_connections",
				kind:   boolean{},
				preset: "false",
				help: "Ends each check's connection with a TCP reset. A normal close leaves an entry in TIME_WAIT " +
					"for a minute, so turn this on if you run more than a few thousand checks a second. The downside " +
					"is that many servers log the resets.",
			},
		),
		checkChapter("TCP, UDP and agent checks",
			`A "tcp" check opens a connection, and a "udp" check sends one datagram. An "agent" check uses `+
				"HAProxy's agent protocol (see docs/reference/checks.md).",
			[]string{"tcp", "udp", "agent"},
			key{
				name:   "send",
				kind:   text,
				sample: `"PING\r\n"`,
				with:   `expect = "PONG"`,
				help: "Text to send to the server. In a \"tcp\" check, you must also set `expect`. Default: " +
					`nothing, so a "udp" check sends an empty datagram.`,
			},
			key{
				name:   "send_hex",
				kind:   hex,
				sample: `"0d 0a"`,
				with:   `expect = "PONG"`,
				help:   "Bytes to send to the server. Use it instead of `send` for binary protocols.",
			},
			key{
				name:   "expect",
				kind:   text,
				sample: `"PONG"`,
				help: `Text that the server's response must contain. A "udp" check only searches the first 4 KiB. ` +
					`Default: none, so "tcp" passes once it connects and "udp" passes on any response.`,
			},
			key{
				name:   "expect_hex",
				kind:   hex,
				sample: `"0d 0a"`,
				help: "Bytes that the server's response must contain. Use it instead of `expect` for binary " +
					"protocols.",
			},
			key{
				name:   "silence_passes",
				kind:   boolean{},
				preset: "false",
				help: `Lets a "udp" check pass without a response, for servers that never reply. The check then ` +
					"only fails if the server rejects the datagram with an ICMP error, and it always takes the full " +
					"`timeout`.",
			},
		),
		checkChapter("HTTP checks",
			`An "http" or "https" check sends a single request. It doesn't follow redirects or use a proxy.`,
			[]string{"http", "https"},
			key{
				name:   "path",
				kind:   custom(pathLegal),
				preset: `"/"`,
				sample: `"/healthz?full=1"`,
				help:   "The URL path to request.",
			},
			key{
				name:   "expect",
				kind:   custom("a table with `status`, `body`, `body_regexp`, `headers` or `json`"),
				preset: `{ status = ["200-299"] }`,
				sample: `{ status = [200, "300-399"], body = "ok", json = { "db.0.up" = true } }`,
				help: "The conditions that the response must meet for the check to pass:\n\n" +
					"* `status` lists the acceptable status codes, from 100 to 599, or ranges of them.\n" +
					"* `body` is text that the body must contain.\n" +
					"* `body_regexp` is a regular expression in Go (RE2) syntax that the body must match.\n" +
					"* `headers` maps header names to their exact values. Use \"\" to accept any value.\n" +
					"* `json` maps paths in a JSON body to the string, number or boolean you expect there. Array " +
					"indexes start at 0.",
			},
			key{
				name:   "host",
				kind:   custom("a hostname, with an optional port"),
				sample: `"www.example.org"`,
				help: "The Host header to send. Set it if the server uses name-based virtual hosts. Default: the " +
					"real server's address and port.",
			},
			key{
				name:   "method",
				kind:   custom("any HTTP method except CONNECT"),
				preset: `"GET"`,
				sample: `"HEAD"`,
				help:   "The HTTP method to use for the request.",
			},
			key{
				name:   "headers",
				kind:   custom("a table of strings"),
				sample: `{ Accept = "application/json" }`,
				help:   "Extra headers to send with the request.",
			},
			key{
				name:   "body",
				kind:   text,
				sample: `"ping"`,
				with:   `method = "POST"`,
				help:   "The body to send with the request.",
			},
			key{
				name:   "http2",
				kind:   boolean{},
				preset: "false",
				help:   "Sends the request over HTTP/2 instead of HTTP/1.1.",
			},
		),
		checkChapter("TLS checks",
			`A "tls" check only performs the handshake. These settings also apply to "https" and "grpcs" checks, `+
				`and to "smtp" checks with starttls = true.`,
			[]string{"https", "tls", "grpcs", "smtp"},
			key{
				name:   "sni",
				kind:   custom("a hostname"),
				sample: `"www.example.org"`,
				help: "The server name to ask for in the handshake (SNI). The server's certificate must be valid " +
					"for this name. Default: `host` if set, or else the address being checked, which is verified but " +
					"not sent.",
			},
			key{
				name:   "skip_verify",
				kind:   boolean{},
				preset: "false",
				help:   "Accepts any server certificate without verifying it.",
			},
			key{
				name:   "ca",
				kind:   pem,
				sample: `"/etc/haldir/ca.pem"`,
				help: "The CA certificates to verify the server against, for example those of a private CA. Changes " +
					"to this file take effect immediately. If you add a CA to the system instead, run " +
					"`haldir upgrade`. Default: the system's CAs.",
			},
			key{
				name:   "certificate",
				kind:   pem,
				sample: `"/etc/haldir/client.pem"`,
				help: "A client certificate, for servers that require one. Changes to this file take effect " +
					"immediately.",
			},
			key{
				name:   "key",
				kind:   pem,
				sample: `"/etc/haldir/client.key"`,
				with:   `certificate = "/etc/haldir/client.pem"`,
				help:   "The private key for the client certificate. Default: read from the `certificate` file.",
			},
			key{
				name:   "min_version",
				kind:   oneOf(healthcheck.TLSVersions()),
				preset: `"1.2"`,
				sample: `"1.3"`,
				help:   "The oldest TLS version that the check accepts.",
			},
			key{
				name:   "expiry_warning",
				kind:   expirySpan(),
				sample: `"720h"`,
				help: "Warns you when a server's certificate expires within this time. The check still passes. " +
					"Default: \"336h\" (two weeks), or twice `expiry_failure` if that's longer.",
			},
			key{
				name:   "expiry_failure",
				kind:   expirySpan(),
				preset: `"0s"`,
				sample: `"24h"`,
				help: "Fails the check when a server's certificate expires within this time. A certificate that " +
					"has already expired always fails, unless you set `skip_verify`.",
			},
			key{
				name:   "alpn",
				kind:   custom("a list of protocol names"),
				sample: `["imap"]`,
				help: "The application protocols to offer in the handshake (ALPN). The check fails unless the " +
					"server selects one of them.",
			},
		),
		checkChapter("DNS checks",
			`A "dns" check passes if the server replies with NOERROR and at least one record of the requested type.`,
			[]string{"dns"},
			key{
				name:   "name",
				kind:   custom("a domain name"),
				sample: `"www.example.org"`,
				help:   "The domain name to look up. Default: the root zone.",
			},
			key{
				name:   "record",
				kind:   oneOf(healthcheck.DNSRecords()),
				preset: `"SOA"`,
				sample: `"A"`,
				help:   "The record type to ask for.",
			},
			key{
				name:   "tcp",
				kind:   boolean{},
				preset: "false",
				help:   "Sends the query over TCP instead of UDP.",
			},
			key{
				name:   "expect",
				kind:   custom("a list of strings"),
				sample: `["192.0.2.7"]`,
				with:   `record = "A"`,
				help: `Records that the answer must include. End names with a dot. Write an MX record as "10 ` +
					`mail.example.org.", and an SOA record as the name of its primary server. Default: any record ` +
					"passes.",
			},
		),
		checkChapter("gRPC checks",
			`A "grpc" check uses the gRPC health checking protocol, and passes if the server reports SERVING. A `+
				`"grpcs" check does the same over TLS.`,
			[]string{"grpc", "grpcs"},
			key{
				name:   "service",
				kind:   text,
				sample: `"shop.Cart"`,
				help:   "The gRPC service whose health you want to check. Default: the server as a whole.",
			},
			key{
				name:   "host",
				kind:   custom("a hostname, with an optional port"),
				sample: `"cart.example.org"`,
				help: "The authority to send with the request, which is gRPC's equivalent of the Host header. " +
					"Default: the real server's address and port.",
			},
		),
		checkChapter("SMTP checks",
			`An "smtp" check waits for the server's banner, then sends EHLO and QUIT.`,
			[]string{"smtp"},
			key{
				name:   "helo",
				kind:   custom("a hostname"),
				sample: `"lvs.example.org"`,
				help:   "The hostname that haldir gives in its EHLO command. Default: the check's source address.",
			},
			key{
				name:   "starttls",
				kind:   boolean{},
				preset: "false",
				help:   "Upgrades the connection with STARTTLS, which also lets you use the TLS settings above.",
			},
		),
		checkChapter("Database checks",
			`The "mysql" and "postgresql" checks try to log in without a password. Use "mysql" for MariaDB too. A `+
				"server that denies the login still passes, although it will log every attempt. A server that has "+
				"too many connections fails.",
			[]string{"mysql", "postgresql"},
			key{
				name:   "user",
				kind:   identifier,
				preset: `"haldir"`,
				sample: `"monitor"`,
				help: "The database account to log in as. It doesn't need any privileges, but it must not have a " +
					"password.",
			},
			key{
				name:   "database",
				kind:   identifier,
				sample: `"postgres"`,
				help:   "The database to connect to. Default: the database named after `user`.",
			},
		),
		checkChapter("File checks",
			`A "file" check looks for a file on the director, which gives you or your scripts a switch for taking a `+
				"real server in and out of service.",
			[]string{"file"},
			key{
				name:   "path",
				kind:   custom("an absolute path"),
				traits: mandatory,
				sample: `"/etc/haldir/drained/{address}"`,
				help: "The file to look for on the director. Haldir replaces `{address}` and `{port}` with the " +
					"real server's address and port, so each server can have its own file.",
			},
			key{
				name:   "up_when",
				kind:   oneOf(healthcheck.FileStates()),
				preset: `"absent"`,
				sample: `"present"`,
				help: `Whether the real server is up while the file is "absent" or while it's "present". With the ` +
					"default, you create the file to take the server out.",
			},
		),
		checkChapter("Script checks",
			`An "exec" check runs your script, and passes if it exits with status 0. If the script exceeds `+
				"`timeout`, haldir kills it and its child processes.",
			[]string{"exec"},
			key{
				name:   "command",
				kind:   custom(commandForm),
				traits: mandatory,
				sample: `["/usr/local/bin/check-shop", "--full"]`,
				help: "The script to run, and its arguments. Haldir runs it directly, without a shell, and passes " +
					"the real server's address and port in the environment variables HALDIR_ADDRESS and HALDIR_PORT.",
			},
			key{
				name:   "user",
				kind:   name(),
				preset: `"nobody"`,
				sample: `"monitor"`,
				help: `The user that the script runs as. A script that other users can modify runs as "nobody" ` +
					"instead of root. The script also gets all of that user's groups.",
			},
			key{
				name:   "exit_weight",
				kind:   boolean{},
				preset: "false",
				help: "Lets the script scale the real server's weight through its exit status. A status from 2 to " +
					"255 sets the weight to that number minus 2, as a percentage of the configured weight, so 2 is " +
					"0%, 102 is 100% and 255 is 253%. Status 0 passes with the configured weight, and 1 fails.",
			},
		),
	}
}

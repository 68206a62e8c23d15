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
			"[service.check] is the health check of the real servers. "+
				"Without it they are not checked, and always get connections. "+
				"For several checks, write [[service.check]] before each of them. "+
				"A check reads at most 64 KiB from a server. "+
				"The keys below are for several types; the next sections have the others. "+
				"See docs/healthchecks.md.",
			nil,
			key{
				name:   "type",
				kind:   oneOf(checkTypes()),
				preset: `"tcp"`,
				sample: `"http"`,
				help: `The protocol of the check. "tcp" passes if the server accepts a connection. ` +
					`"ping" only shows that the machine is up. ` +
					`"redis" sends PING, and passes on PONG, ` +
					`or if the server requires a password or denies the command.`,
			},
			key{
				name:   "port",
				kind:   integer{1, 65535},
				sample: "8080",
				help:   "The port that is checked. Required with the type agent. Default: the port of the real server.",
			},
			key{name: "every", kind: everySpan, preset: `"2s"`, sample: `"5s"`, help: "The time between two checks."},
			key{
				name:   "timeout",
				kind:   timeoutSpan,
				sample: `"500ms"`,
				help: "How long a check may take. The next one does not start before it has ended. " +
					"Default: \"1s\", or `every` if that is shorter.",
			},
			key{
				name:   "fall",
				kind:   integer{1, 100},
				preset: "3",
				sample: "5",
				help:   "How many failures in a row remove a real server.",
			},
			key{
				name:   "rise",
				kind:   integer{1, 100},
				preset: "2",
				sample: "5",
				help:   "How many successes in a row bring a real server back. After the start, one success is enough.",
			},
			key{
				name:   "every_doubt",
				kind:   everySpan,
				sample: `"500ms"`,
				help: "The time between two checks while the latest results differ from the status of the server. " +
					"Default: `timeout` or a quarter of `every`, whichever is longer.",
			},
			key{
				name:   "every_down",
				kind:   everySpan,
				sample: `"10s"`,
				help:   "The time between two checks while the real server is down. Default: twice `every`.",
			},
			key{
				name:   "every_steady",
				kind:   everySpan,
				sample: `"10s"`,
				help: "The time between two checks after ten minutes without a failure. " +
					"Default: the same as `every`.",
			},
			key{
				name:   "flap_damping",
				kind:   boolean{},
				preset: "true",
				help: "Whether a real server that fails repeatedly needs two, " +
					"four or eight times as many successes, from its third failure within some minutes.",
			},
			key{
				name:   "via",
				kind:   oneOf{"real", "vip"},
				preset: `"real"`,
				sample: `"vip"`,
				help: `"real" checks the real server's own address. ` +
					`"vip" checks the virtual address, and IPVS forwards the check to this real server, ` +
					`as it does for a client. The check comes from the director, ` +
					`so it does not test the route back to clients.`,
			},
			key{
				name:   "source",
				kind:   custom("an IP address or an interface of this machine"),
				sample: `"eth1"`,
				help:   "Where the checks come from. Default: the routes decide.",
			},
			key{
				name:   "reset_connections",
				kind:   boolean{},
				preset: "false",
				help: "Whether to end connections with a reset. " +
					"A connection that is closed leaves an entry in TIME_WAIT for a minute. " +
					"A reset avoids that, but many servers log it. " +
					"Use it for more than some thousand checks a second.",
			},
		),
		checkChapter("TCP, UDP and agent checks",
			`"tcp" opens a connection. "udp" sends one datagram. `+
				`"agent" speaks the agent protocol of HAProxy: a program on the server answers up, ready, 75%, `+
				`drain, maint, down, fail or stopped.`,
			[]string{"tcp", "udp", "agent"},
			key{
				name:   "send",
				kind:   text,
				sample: `"PING\r\n"`,
				with:   `expect = "PONG"`,
				help: "Text to send. With the type tcp, only together with `expect`. " +
					"Default: nothing; udp sends an empty datagram.",
			},
			key{
				name:   "send_hex",
				kind:   hex,
				sample: `"0d 0a"`,
				with:   `expect = "PONG"`,
				help:   "Bytes to send, instead of `send`.",
			},
			key{
				name:   "expect",
				kind:   text,
				sample: `"PONG"`,
				help: "Text that the response must contain; with udp, its first 4 KiB. " +
					"Default: a connection is enough for tcp, and any response for udp.",
			},
			key{
				name:   "expect_hex",
				kind:   hex,
				sample: `"0d 0a"`,
				help:   "Bytes that the response must contain, instead of `expect`.",
			},
			key{
				name:   "silence_passes",
				kind:   boolean{},
				preset: "false",
				help: "Whether to pass without a response, " +
					"and fail only if the server refuses the datagram by ICMP. " +
					"Such a check always takes the whole timeout.",
			},
		),
		checkChapter("HTTP checks",
			`"http" and "https" send one request. They do not follow redirects, and use no proxy.`,
			[]string{"http", "https"},
			key{
				name:   "path",
				kind:   custom(pathLegal),
				preset: `"/"`,
				sample: `"/healthz?full=1"`,
				help:   "The path to request.",
			},
			key{
				name:   "expect",
				kind:   custom("a table with status, body, body_regexp, headers or json"),
				preset: `{ status = ["200-299"] }`,
				sample: `{ status = [200, "300-399"], body = "ok", json = { "db.0.up" = true } }`,
				help: "The expected response. `status`: codes from 100 to 599, and ranges of them. " +
					"`body`: text that the body must contain. " +
					"body_regexp: a regular expression in Go's syntax (RE2) that must match the body. " +
					"`headers`: exact values, or \"\" for any value. " +
					"`json`: fields of a JSON body, by paths with indices from 0, and their values: a string, " +
					"a number, true or false.",
			},
			key{
				name:   "host",
				kind:   custom("a host name, optionally with a port"),
				sample: `"www.example.org"`,
				help:   "The Host header. Default: the real server's address and port.",
			},
			key{
				name:   "method",
				kind:   custom("any HTTP method but CONNECT"),
				preset: `"GET"`,
				sample: `"HEAD"`,
				help:   "The method of the request.",
			},
			key{
				name:   "headers",
				kind:   custom("a table of strings"),
				sample: `{ Accept = "application/json" }`,
				help:   "More headers of the request.",
			},
			key{name: "body", kind: text, sample: `"ping"`, with: `method = "POST"`, help: "The body of the request."},
			key{name: "http2", kind: boolean{}, preset: "false", help: "Whether to use HTTP/2 instead of HTTP/1.1."},
		),
		checkChapter("Checks with TLS",
			`"tls" makes only the handshake. `+
				`The other types have these keys besides their own; "smtp" only with starttls = true.`,
			[]string{"https", "tls", "grpcs", "smtp"},
			key{
				name:   "sni",
				kind:   custom("a host name"),
				sample: `"www.example.org"`,
				help: "The server name to request, which the certificate must contain. " +
					"Default: `host`, or else the address that is checked, which is not sent.",
			},
			key{name: "skip_verify", kind: boolean{}, preset: "false", help: "Whether to accept any certificate."},
			key{
				name:   "ca",
				kind:   pem,
				sample: `"/etc/haldir/ca.pem"`,
				help: "The certificate authorities to trust. Changes to this file take effect immediately. " +
					"Without it, haldir reads the system's authorities only once after it starts, " +
					"so run `haldir upgrade` after you add one to the system. Default: those of the system.",
			},
			key{
				name:   "certificate",
				kind:   pem,
				sample: `"/etc/haldir/client.pem"`,
				help:   "A client certificate. Changes of the file take effect at once.",
			},
			key{
				name:   "key",
				kind:   pem,
				sample: `"/etc/haldir/client.key"`,
				with:   `certificate = "/etc/haldir/client.pem"`,
				help:   "The key of the client certificate. Default: the file of `certificate`.",
			},
			key{
				name:   "min_version",
				kind:   oneOf(healthcheck.TLSVersions()),
				preset: `"1.2"`,
				sample: `"1.3"`,
				help:   "The oldest version of TLS that is accepted.",
			},
			key{
				name:   "expiry_warning",
				kind:   expirySpan(),
				sample: `"720h"`,
				help: `How long before its certificate expires a server passes with a warning. ` +
					`Default: "336h" (two weeks), or twice expiry_failure if that is longer.`,
			},
			key{
				name:   "expiry_failure",
				kind:   expirySpan(),
				preset: `"0s"`,
				sample: `"24h"`,
				help: "How long before its certificate expires a server fails. " +
					"An expired certificate always fails, unless skip_verify is set.",
			},
			key{
				name:   "alpn",
				kind:   custom("a list of names of protocols"),
				sample: `["imap"]`,
				help:   "Application protocols to offer. The server must select one of them.",
			},
		),
		checkChapter("DNS checks",
			`"dns" passes if the server answers NOERROR with at least one record of the type.`,
			[]string{"dns"},
			key{
				name:   "name",
				kind:   custom("a domain name"),
				sample: `"www.example.org"`,
				help:   "The name to query. Default: the root.",
			},
			key{
				name:   "record",
				kind:   oneOf(healthcheck.DNSRecords()),
				preset: `"SOA"`,
				sample: `"A"`,
				help:   "The type of record to query.",
			},
			key{name: "tcp", kind: boolean{}, preset: "false", help: "Whether to use TCP instead of UDP."},
			key{
				name:   "expect",
				kind:   custom("a list of strings"),
				sample: `["192.0.2.7"]`,
				with:   `record = "A"`,
				help: `Records that the response must contain. Names end with a dot. ` +
					`Write MX as "10 mail.example.org.", and for SOA the primary server. Default: any record.`,
			},
		),
		checkChapter("gRPC checks",
			`"grpc" uses the health protocol of gRPC, and passes on SERVING. "grpcs" does the same over TLS.`,
			[]string{"grpc", "grpcs"},
			key{
				name:   "service",
				kind:   text,
				sample: `"shop.Cart"`,
				help:   "The service to check. Default: the whole server.",
			},
			key{
				name:   "host",
				kind:   custom("a host name, optionally with a port"),
				sample: `"cart.example.org"`,
				help:   "The authority of the request. Default: the real server's address and port.",
			},
		),
		checkChapter("SMTP checks", `"smtp" waits for the banner, and sends EHLO and QUIT.`, []string{"smtp"},
			key{
				name:   "helo",
				kind:   custom("a host name"),
				sample: `"lvs.example.org"`,
				help:   "The name to send in EHLO. Default: the address that the check comes from.",
			},
			key{name: "starttls", kind: boolean{}, preset: "false", help: "Whether to use STARTTLS."},
		),
		checkChapter("Database checks",
			`"mysql" (also for MariaDB) and "postgresql" log in without a password. `+
				`A server that denies the login passes too, but logs every check. `+
				`A server with too many connections fails.`,
			[]string{"mysql", "postgresql"},
			key{
				name:   "user",
				kind:   identifier,
				preset: `"haldir"`,
				sample: `"monitor"`,
				help:   "The account in the database. It needs no privileges, and must have no password.",
			},
			key{
				name:   "database",
				kind:   identifier,
				sample: `"postgres"`,
				help:   "The database to connect to. Default: the one with the name of the user.",
			},
		),
		checkChapter("File checks",
			`"file" tests whether a file exists on the director. It is a switch for operators and scripts.`,
			[]string{"file"},
			key{
				name:   "path",
				kind:   custom("an absolute path"),
				traits: mandatory,
				sample: `"/etc/haldir/drained/{address}"`,
				help:   "The file. {address} and {port} are replaced by those of the real server.",
			},
			key{
				name:   "up_when",
				kind:   oneOf(healthcheck.FileStates()),
				preset: `"absent"`,
				sample: `"present"`,
				help:   "Whether the real server is up while the file is absent or present.",
			},
		),
		checkChapter("Checks by a program",
			`"exec" runs a program, and passes with exit status 0. `+
				`After the timeout the program is killed with all its children.`,
			[]string{"exec"},
			key{
				name:   "command",
				kind:   custom(commandForm),
				traits: mandatory,
				sample: `["/usr/local/bin/check-shop", "--full"]`,
				help: "The program. There is no shell. " +
					"The variables HALDIR_ADDRESS and HALDIR_PORT contain the real server.",
			},
			key{
				name:   "user",
				kind:   name(),
				preset: `"nobody"`,
				sample: `"monitor"`,
				help:   "The user that runs the program, with all groups of that user.",
			},
			key{
				name:   "exit_weight",
				kind:   boolean{},
				preset: "false",
				help: "Whether the exit status also sets the percentage of the weight: 2 means 0 percent, " +
					"102 means 100, and 255 means 253. 0 keeps the weight, and 1 fails.",
			},
		),
	}
}

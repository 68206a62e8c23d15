package preflight

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

// databases are the usualServers that take writes on only one node, and the poolers in front of them.
var databases = []string{
	"postgres", "pgbouncer", "mysqld", "mariadbd", "redis-server", "valkey-server", "mongod", "vault",
}

// IsDatabase reports whether a server is a well-known database or connection pooler, in which case a VIP in front of it
// has to follow the leader.
func IsDatabase(s facts.Server) bool { return slices.Contains(databases, s.Program) }

// IsProxy reports whether a server is a well-known proxy or web server, which can serve clients on either node.
func IsProxy(s facts.Server) bool { return usualServers[s.Program] && !IsDatabase(s) }

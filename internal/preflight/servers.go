package preflight

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

// databases are the usualServers that take writes on only one node.
var databases = []string{"postgres", "mysqld", "mariadbd", "redis-server", "valkey-server", "mongod", "vault"}

// IsDatabase reports whether a server is a well-known database, in which case a VIP in front of it has to follow the
// leader.
func IsDatabase(s facts.Server) bool { return slices.Contains(databases, s.Program) }

// IsPooler reports whether a server is a well-known connection pooler. It can serve clients on either node, unless each
// node's pooler leads to that node's own database.
func IsPooler(s facts.Server) bool { return s.Program == "pgbouncer" }

// IsProxy reports whether a server is a well-known proxy or web server, which can serve clients on either node.
func IsProxy(s facts.Server) bool { return usualServers[s.Program] && !IsDatabase(s) && !IsPooler(s) }

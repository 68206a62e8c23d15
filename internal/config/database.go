package config

// DatabasePorts returns the ports of SQL Server, MySQL, PostgreSQL, Redis, PgBouncer and MongoDB. An HTTP check often
// finds their leader, and the other servers must not get clients, so the settings for web servers don't suit them.
func DatabasePorts() []uint16 { return []uint16{1433, 3306, 5432, 6379, 6432, 27017} }

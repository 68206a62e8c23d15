// Package proxies has only tests. They put real proxies on a pair through faults and planned steps, and judge haldir
// by what the clients get.
package proxies

// Package imported has only tests. They run a keepalived.conf under the real keepalived and its import under haldir,
// and compare the two: hundreds of generated virtual servers on one node, and the usual failover configs on a pair.
package imported

// Package imported has only tests. They generate hundreds of virtual servers, and compare the real keepalived with
// haldir after the import.
package imported

// Package contract tests what every owner of an nftables table has to do. If these tests were in package nft, the go
// command would compile each owner again for them.
package contract

// Package nft owns our nftables tables: a Table is a value, and Sync brings it into the kernel. The package also reads
// consistent rules, reports changes to them, and has the table that makes clients wait for systemd units.
package nft

// Package nft reads consistent nftables rules, replaces our tables, and reports changes to the rules. It also manages
// the table that makes clients wait for systemd units.
package nft

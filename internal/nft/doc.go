// Package nft reads consistent nftables rules, replaces our tables, and reports changes to the rules. It also has
// the table that makes clients wait for units of systemd.
package nft

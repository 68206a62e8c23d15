// Package status builds the report behind haldir status, an [api.Status] that describes this node and its pair.
//
// The package does no I/O. For each request, the director process fills in a [View] with a snapshot of its own state,
// and with fresh readings from the speaker, the kernel and systemd. [View.Status] then works in three steps:
//
//  1. It describes each virtual router, service and other node, by combining the config with what was read.
//  2. It gets the verdict from package pairverdict, and adds the "evidence": a sentence about what shows that clients
//     are being served, or why that isn't known.
//  3. It goes through the report and lists the "problems", with one line for each thing that's wrong. The functions
//     that do this add their lines by calling addf, which takes a format like fmt.Sprintf.
//
// Each reading is a [Result], because it can fail on its own. A failed reading doesn't fail the report. It's listed in
// the Unknown field instead, so that a VIP isn't reported as missing just because the addresses couldn't be read.
//
// Some names follow the API rather than the manual. In those, a "director" is another node, an "order" is an override,
// and an [api.OtherJudgement] is a health check on which two nodes disagree. A "partner" is a node that shares our pair
// key. A "block" is a [[vrrp]] or [[anycast]] block in the config, and a [[vrrp]] block has one virtual router for each
// IP family.
package status

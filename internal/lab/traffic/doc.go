// Package traffic generates a lab's load and records what happens to each request. It has two halves, which both run
// inside the calling process and open their sockets in the network namespace that you name.
//
// A [Responder] stands in for the service on a real server. Start one with [Serve] and a [ServerConfig]. It answers
// UDP requests and TCP connections with its name, so the client can tell which server it reached. On the ports in
// [ServerConfig.Streams], it keeps sending data to simulate a [Download].
//
// A [Client] sends requests at an even rate. Start one with [Start] and a [ClientConfig], which lists its streams:
// at most one [StreamConfig] for each protocol and IP family. While it runs, it reports a [Tick] for each short
// period, and [Client.Until] waits for a tick that meets a condition.
//
// To measure what an event costs, call [Client.Mark] just before it to start a named phase. [Client.Stop] then
// returns a [Report] for each stream and phase.
package traffic

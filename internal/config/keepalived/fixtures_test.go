package keepalived

import (
	"strings"
	"testing"
)

// secondInstance is instance with a different name, ID and address.
var secondInstance = strings.NewReplacer("VI_1", "VI_2", "51", "52", "192.0.2.1/", "192.0.2.2/").Replace(instance)

// filesOfPair assigns the files a and b to two nodes.
var filesOfPair = []Source{
	{Node: "lvs1", Path: "/a", Name: "a"},
	{Node: "lvs2", Path: "/b", Name: "b"},
}

// withLines inserts lines into the first vrrp_instance of a file, above its interface.
func withLines(file, lines string) string {
	return strings.Replace(file, "\tinterface", lines+"\n\tinterface", 1)
}

// trackedBy returns a file with an instance that tracks a command.
func trackedBy(command string) string { return strings.Replace(tracked, "COMMAND", command, 1) }

// directService returns a virtual_server for TCP with direct routing, and further lines.
func directService(listen, lines string) string {
	return "virtual_server " + listen + " {\nprotocol TCP\nlvs_method DR\n" + lines + "}\n"
}

// realServer returns a real_server with the given lines.
func realServer(addressAndPort, lines string) string {
	return "real_server " + addressAndPort + " {\n" + lines + "}\n"
}

// joinLines returns the lines as one text, each with a newline at its end.
func joinLines(lines ...string) string { return strings.Join(lines, "\n") + "\n" }

// wantAll reports each part that the text lacks.
func wantAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in\n%s", part, text)
		}
	}
}

// wantNone reports each part that the text contains.
func wantNone(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("unexpected %q in\n%s", part, text)
		}
	}
}

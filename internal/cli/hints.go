package cli

// hintFor returns what to run instead of a command or flag that other tools have, or "" for any other word. These words
// are no aliases, because they do not mean quite the same there.
func hintFor(word string) string {
	switch word {
	case "start", "stop", "restart":
		return "use systemctl " + word + " haldir"
	case "handover", "switchover", "takeover", "move", "promote":
		return "use haldir failover on the master"
	case "standby":
		return "use haldir maintenance on"
	case "unstandby":
		return "use haldir maintenance off"
	case "list", "show", "dump", "-L", "-l", "--list":
		return "use haldir status"
	case "validate", "configtest", "test", "config", "-t", "--config-test":
		return "use haldir check FILE"
	case "-c", "-f":
		return "use haldir check FILE, or haldir run -c FILE for the daemon"
	case "log", "logs", "history":
		return "use haldir events, or journalctl -u haldir for the log"
	}
	return ""
}

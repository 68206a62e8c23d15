package guest

import "strings"

// quote formats the last n non-empty lines of a program's output, for the end of an error message.
func quote(output string, n int) string {
	var lines []string
	for line := range strings.Lines(output) {
		line = strings.TrimRight(line, "\r\n \t")
		if line != "" {
			lines = append(lines, "\n\t"+line)
		}
	}
	if len(lines) > n {
		lines = lines[len(lines)-n:]
	}
	return strings.Join(lines, "")
}

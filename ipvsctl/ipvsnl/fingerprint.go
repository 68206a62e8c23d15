package ipvsnl

import (
	"bufio"
	"bytes"
	"hash/fnv"
	"io"
)

// tableText is the file that shows the IPVS table of the calling thread's network namespace as text.
const tableText = "/proc/thread-self/net/ip_vs"

// Fingerprint returns a hash of the IPVS table of the calling thread's network namespace. It covers services with their
// schedulers and persistence, and destinations with their forwarding methods and weights, but no counters,
// thresholds or tunnel options. Use it to notice changes by other programs, because the kernel does not report
// them. It is cheap: it reads one text file, while reading the table takes two requests for each service.
func Fingerprint() (sum uint64, err error) {
	err = readText(tableText, "the ipvs table as text", func(r io.Reader) error {
		sum, err = fingerprint(r)
		return err
	})
	return sum, err
}

func fingerprint(r io.Reader) (uint64, error) {
	hash := fnv.New64a()
	lines := bufio.NewScanner(r)
	lines.Scan() // skip the heading: it shows the size of the connection table, which newer kernels change at any time
	for lines.Scan() {
		line := bytes.TrimSpace(lines.Bytes())
		isDest := bytes.HasPrefix(line, []byte("->"))
		if isDest {
			line = withoutCounters(line)
		}
		_, _ = hash.Write(line)
		_, _ = hash.Write([]byte{'\n'})
	}
	return hash.Sum64(), lines.Err()
}

// withoutCounters removes the two connection counters and their alignment from the line of a destination.
func withoutCounters(line []byte) []byte {
	for range 2 {
		line = bytes.TrimRight(line, " ")
		line = bytes.TrimRight(line, "0123456789")
	}
	return bytes.TrimRight(line, " ")
}

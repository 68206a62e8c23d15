// Package metrics derives the Prometheus metrics from a status. The metrics therefore agree with the output of haldir
// status, and are read from the kernel and the speaker at each scrape.
package metrics

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// ContentType is the media type of the output of Write.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Write writes all metrics in the text format of Prometheus. Values that could not be read are left out.
func Write(w io.Writer, s *api.Status) error {
	out := bufio.NewWriter(w)
	for _, f := range families {
		wroteHeader := false
		f.collect(s, func(suffix string, value float64, labels ...string) {
			if !wroteHeader {
				wroteHeader = true
				fmt.Fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", f.name, f.help, f.name, f.kind)
			}
			fmt.Fprintf(out, "%s%s%s %g\n", f.name, suffix, labelSet(f.labels, labels), value)
		})
	}
	return out.Flush()
}

// labelSet formats the labels of a sample.
func labelSet(names, values []string) string {
	if len(names) == 0 {
		return ""
	}
	pairs := make([]string, len(names))
	for i, name := range names {
		pairs[i] = name + `="` + escape.Replace(values[i]) + `"`
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

var escape = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)

// emit writes one sample, with a suffix for the name and the label values in their order.
type emit func(suffix string, value float64, labels ...string)

// family is one metric. node.go, vrrp.go, anycast.go and service.go list them.
type family struct {
	name    string
	kind    string // gauge, counter or histogram
	help    string
	labels  []string                // the names of its labels
	collect func(*api.Status, emit) // calls emit once for each sample
}

// families lists all metrics in the order of the output.
var families = slices.Concat(nodeFamilies, vrrpFamilies, anycastFamilies, serviceFamilies)

// These functions convert a value of the status to the value of a sample.

func booleanPointer(b *bool) float64 { return boolean(*b) }

func number(n uint64) float64 { return float64(n) }

func timestamp(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

func boolean(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func seconds(m api.Milliseconds) float64 { return m.Duration().Seconds() }

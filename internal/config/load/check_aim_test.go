package load

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckThatPassesOnSilenceNeedsASecondOne(t *testing.T) {
	const (
		service = `[[service]]
name = "log"
listen = ["192.0.2.100:514"]
protocol = "udp"
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
check = [{ type = "udp", send = "x", silence_passes = true }%s]
`
		warning = "a server whose machine is off stays in the pool"
	)
	for second, want := range map[string]int{"": 1, `, { type = "ping" }`: 0} {
		c := loadText(t, minimal+fmt.Sprintf(service, second), testHost())
		if got := strings.Count(fmt.Sprint(c.Warnings), warning); got != want {
			t.Errorf("with %q: the warnings are %v", second, c.Warnings)
		}
	}
}

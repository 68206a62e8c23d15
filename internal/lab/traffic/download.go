package traffic

import (
	"net/netip"
	"time"
)

// Download is the state of a connection to one of the ports in ServerConfig.Streams.
type Download struct {
	Source netip.AddrPort `json:"source"`
	Server string         `json:"server,omitempty"` // empty until the first data arrives
	Bytes  int64          `json:"bytes"`
	// Silence is the longest time without data.
	Silence time.Duration `json:"silence_ns"`
	// Broken is the reason why the connection ended. It is empty while the connection is open.
	Broken string `json:"broken,omitempty"`
}

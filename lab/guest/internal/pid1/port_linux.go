package pid1

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/lab/guest/internal/wire"
)

// portPatience is how long to wait for the port, which appears some time after its driver is
// loaded.
const portPatience = 20 * time.Second

// openPort finds the virtio-serial port by its name.
func openPort() (*os.File, error) {
	err := os.ErrNotExist
	for deadline := time.Now().Add(portPatience); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		names, _ := filepath.Glob("/sys/class/virtio-ports/*/name")
		for _, name := range names {
			if text, _ := os.ReadFile(name); strings.TrimSpace(string(text)) != wire.PortName {
				continue
			}
			var file *os.File
			if file, err = os.OpenFile("/dev/"+filepath.Base(filepath.Dir(name)), os.O_RDWR, 0); err == nil {
				return file, nil
			}
		}
	}
	return nil, fmt.Errorf("waiting %v for the port %s to the host: %w", portPatience, wire.PortName, err)
}

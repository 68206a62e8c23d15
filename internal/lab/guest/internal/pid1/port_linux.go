package pid1

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// portTimeout is how long to wait for the port, which appears some time after its driver is
// loaded.
const portTimeout = 20 * time.Second

// openPort opens the only virtio-serial port.
func openPort() (*os.File, error) {
	err := os.ErrNotExist
	deadline := time.Now().Add(portTimeout)
	for time.Now().Before(deadline) {
		if ports, _ := filepath.Glob("/dev/vport*"); len(ports) > 0 {
			var file *os.File
			file, err = os.OpenFile(ports[0], os.O_RDWR, 0)
			if err == nil {
				return file, nil
			}
		}
		time.Sleep(2 * time.Millisecond)
	}
	return nil, fmt.Errorf("waiting %v for the port to the host: %w", portTimeout, err)
}

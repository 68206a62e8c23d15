package pid1

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// portPatience is how long to wait for the port, which appears some time after its driver is
// loaded.
const portPatience = 20 * time.Second

// openPort opens the only virtio-serial port.
func openPort() (*os.File, error) {
	err := os.ErrNotExist
	for deadline := time.Now().Add(portPatience); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if ports, _ := filepath.Glob("/dev/vport*"); len(ports) > 0 {
			var file *os.File
			if file, err = os.OpenFile(ports[0], os.O_RDWR, 0); err == nil {
				return file, nil
			}
		}
	}
	return nil, fmt.Errorf("waiting %v for the port to the host: %w", portPatience, err)
}

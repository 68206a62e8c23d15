package testenv

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/haldir-lb/haldir/internal/linux/privilege"
)

// tryRights implements Rights.
var tryRights = sync.OnceValue(func() error {
	if os.Geteuid() != 0 {
		return errors.New("the effective user id is not 0")
	}
	if err := privilege.TryNamespaces(); err != nil {
		return err
	}
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("this process cannot create TAP interfaces (%w)", err)
	}
	return tun.Close()
})

package guest

import (
	"os"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/pid1"
)

// Dispatch runs the VM's init if this process was started as that init. It then returns the exit status and true. Every
// executable that calls RunAll must call Dispatch first in main or TestMain:
//
//	if status, ok := guest.Dispatch(); ok {
//		os.Exit(status)
//	}
func Dispatch() (status int, ok bool) {
	if _, inside := Inside(); !inside {
		return 0, false
	}
	isInit := os.Getpid() == 1 && os.Args[0] == initPath
	if !isInit {
		return 0, false
	}
	pid1.Run() // the VM ends with process 1
	return 1, true
}

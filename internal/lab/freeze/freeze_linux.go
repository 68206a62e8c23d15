// Package freeze simulates a paused machine, such as a VM during a snapshot: no packet passes and no daemon runs.
package freeze

import (
	"errors"
	"syscall"
)

// Port is a machine's port on the switch. A lab.Node is one.
type Port interface {
	Silence() error
	Restore() error
}

// Begin silences the port and stops the processes.
func Begin(port Port, pids []int) error {
	return errors.Join(port.Silence(), signal(pids, syscall.SIGSTOP))
}

// End undoes Begin.
func End(port Port, pids []int) error {
	return errors.Join(port.Restore(), signal(pids, syscall.SIGCONT))
}

func signal(pids []int, sig syscall.Signal) (err error) {
	for _, pid := range pids {
		err = errors.Join(err, syscall.Kill(pid, sig))
	}
	return err
}

package testenv

import "os"

// KeepalivedProcess is a child process of keepalived. Its value is the flag that starts only this one.
type KeepalivedProcess string

// The processes for VRRP, and for IPVS with its health checks.
const (
	KeepalivedVRRP    KeepalivedProcess = "--vrrp"
	KeepalivedChecker KeepalivedProcess = "--check"
)

// PIDFile returns the file with the ID of this process, for a keepalived with the given configuration file.
func (p KeepalivedProcess) PIDFile(conf string) string { return conf + string(p) + ".pid" }

// KeepalivedArguments returns the arguments that run keepalived in the foreground, with one child process. It
// removes the PID files of a killed keepalived, as a reboot would.
//
// keepalived then logs only to its standard error. Without a syslog daemon it would also write each line to
// /dev/console, which slows it down severalfold.
func KeepalivedArguments(only KeepalivedProcess, conf string) []string {
	parent := conf + ".pid"
	for _, file := range []string{parent, only.PIDFile(conf)} {
		_ = os.Remove(file)
	}
	return []string{
		"--dont-fork", "--log-console", "--no-syslog", string(only), "--use-file", conf,
		"--pid", parent,
		"--vrrp_pid", KeepalivedVRRP.PIDFile(conf),
		"--checkers_pid", KeepalivedChecker.PIDFile(conf),
	}
}

package guest

import "os"

// Remedy returns the shell line to suggest after command has failed to install the VM's software or other packages.
// That's the command again, with sudo if it's needed, or with a shell comment that says what has to change first.
func Remedy(command string) string {
	this := system{
		root:      os.Geteuid() == 0,
		bySudo:    os.Getenv("SUDO_USER") != "",
		sudo:      hasProgram("sudo"),
		apt:       hasProgram("apt-get"),
		supported: supported,
	}
	return this.remedy(command)
}

// system is what a machine offers for an installation.
type system struct {
	root, bySudo bool // how this process runs
	sudo, apt    bool // the programs that exist
	supported    bool
}

func (s system) remedy(command string) string {
	if s.root && s.bySudo {
		command = "sudo " + command
	}
	switch {
	case !s.root && s.sudo:
		return "sudo " + command
	case !s.root:
		return command + "   # as root"
	case !s.supported:
		return command + "   # on an x86-64 machine"
	case !s.apt:
		return command + "   # on Debian, or in a container with Debian"
	}
	return command + "   # once apt can download and install packages"
}

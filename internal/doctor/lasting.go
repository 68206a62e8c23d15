package doctor

// A reboot undoes some commands. These comments follow them in a remedy, and say how their effect lasts.
const (
	keptByHaldir     = " # haldir also sets it at each start"
	keptBySysctlFile = " # and set it in /etc/sysctl.d"
	keptByNetwork    = " # and the same in the system's network configuration"
	keptByUnit       = " # systemctl enable haldir-realserver does that at each boot"
)

// applyRealServer is the remedy for a real server that is not set up.
const applyRealServer = "haldir realserver apply" + keptByUnit

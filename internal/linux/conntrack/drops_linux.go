package conntrack

import (
	"encoding/binary"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Numbers from linux/netfilter/nfnetlink_conntrack.h that package nl lacks.
const (
	getStatistics  = unix.NFNL_SUBSYS_CTNETLINK<<8 | 4 // IPCTNL_MSG_CT_GET_STATS_CPU
	dropsAttribute = 10                                // CTA_STATS_DROP
)

// Drops returns a counter of the packets that the kernel has dropped because it couldn't track their connection. The
// counter may wrap around. Only call it if the table is in use, because the request makes the kernel load conntrack.
func Drops() (count uint32, err error) {
	request := nl.NewNetlinkRequest(getStatistics, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: unix.NFNETLINK_V0})
	err = request.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(ofCPU []byte) bool {
		attributes := nldump.After(ofCPU, nl.SizeofNfgenmsg)
		if value := nldump.Attribute(attributes, dropsAttribute); len(value) == 4 {
			count += binary.BigEndian.Uint32(value)
		}
		return true
	})
	if err != nil {
		return 0, fmt.Errorf("reading the conntrack statistics: %w", err)
	}
	return count, nil
}

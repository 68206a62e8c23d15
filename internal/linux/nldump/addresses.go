package nldump

import "net/netip"

// AllInterfaces makes Addresses list the addresses of the whole host.
const AllInterfaces = 0

// Address is an IP address with the index of its interface.
type Address struct {
	Index  int
	Prefix netip.Prefix
	Flags  uint8 // such as unix.IFA_F_TENTATIVE
}

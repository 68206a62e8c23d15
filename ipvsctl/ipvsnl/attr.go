package ipvsnl

// The family, its version and its commands.
const (
	familyName    = "IPVS"
	familyVersion = 1

	cmdNewService = 1
	cmdSetService = 2
	cmdDelService = 3
	cmdGetService = 4
	cmdNewDest    = 5
	cmdSetDest    = 6
	cmdDelDest    = 7
	cmdGetDest    = 8
	cmdSetConfig  = 12
	cmdGetConfig  = 13
	cmdGetInfo    = 15
	cmdZero       = 16
)

// An attribute begins with its length and its type, as two u16. It is padded to a multiple of attrAlignment bytes.
const (
	attrHeaderLength = 4
	attrAlignment    = 4
)

// Flags in the type of an attribute.
const (
	nested       = 1 << 15 // the attribute contains other attributes
	networkOrder = 1 << 14
)

// Attributes of the top level. Those of SET_INFO have numbers of their own.
const (
	attrService       = 1
	attrDest          = 2
	attrTimeoutTCP    = 4
	attrTimeoutTCPFin = 5
	attrTimeoutUDP    = 6

	infoVersion      = 1
	infoConnTabSize  = 2
	genlHeaderLength = 4
)

// Attributes of a service.
const (
	svcFamily    = 1  // u16, AF_*
	svcProtocol  = 2  // u16
	svcAddress   = 3  // 16 bytes; IPv4 in the first four
	svcPort      = 4  // be16
	svcFWMark    = 5  // u32
	svcScheduler = 6  // NUL-terminated
	svcFlags     = 7  // u32 flags, u32 mask
	svcTimeout   = 8  // u32, seconds
	svcNetmask   = 9  // IPv4: be32 mask; IPv6: u32 prefix length
	svcStats     = 10 // nested
	svcEngine    = 11 // NUL-terminated
	svcStats64   = 12 // nested
)

// Attributes of a destination.
const (
	dstAddress         = 1
	dstPort            = 2 // be16
	dstForward         = 3 // u32
	dstWeight          = 4 // u32
	dstUpper           = 5
	dstLower           = 6
	dstActiveConns     = 7
	dstInactiveConns   = 8
	dstPersistentConns = 9
	dstStats           = 10
	dstFamily          = 11 // u16
	dstStats64         = 12
	dstTunnelType      = 13 // u8
	dstTunnelPort      = 14 // be16
	dstTunnelFlags     = 15 // u16
)

// Attributes of statistics. In the 64-bit form all are u64. In the 32-bit form only the byte counters are u64, and the
// rest are u32.
const (
	statConns = iota + 1
	statInPackets
	statOutPackets
	statInBytes
	statOutBytes
	statConnRate
	statInPacketRate
	statOutPacketRate
	statInByteRate
	statOutByteRate
)

// Flags of a service. The kernel uses HASHED (0x2) internally.
const (
	flagPersistent = 0x01
	flagOnePacket  = 0x04
	schedFlagShift = 3
	schedFlagMask  = 0x07
	flagMask       = flagPersistent | flagOnePacket | schedFlagMask<<schedFlagShift // those that this package sets
)

// Forwarding methods, as the kernel numbers them.
const (
	fwdMask   = 0x7
	fwdNAT    = 0
	fwdLocal  = 1
	fwdTunnel = 2
	fwdDirect = 3
)

// Address families, as Linux numbers them.
const (
	afInet  = 2
	afInet6 = 10
)

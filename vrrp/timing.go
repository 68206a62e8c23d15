package vrrp

import (
	"cmp"
	"time"
)

const (
	// MinInterval is the shortest Advertisement_Interval. All others are multiples of it.
	MinInterval = 10 * time.Millisecond
	// MaxInterval is the longest Advertisement_Interval of version 3: 12 bits of centiseconds.
	MaxInterval = 4095 * MinInterval
	// MaxInterval2 is the longest Advertisement_Interval of version 2: 8 bits of seconds.
	MaxInterval2 = 255 * time.Second
	// OwnerPriority is the priority of the address owner, the router that has the VIPs as its own permanent addresses.
	OwnerPriority = 255
)

// SkewTime returns version 3's Skew_Time (RFC 9568, section 6.1), the part of a backup's wait that depends on its
// priority. It's shorter for a backup of higher priority, which therefore takes over first.
func SkewTime(priority uint8, masterInterval time.Duration) time.Duration {
	steps := 256 - int(priority) // each is 1/256 of the interval
	return time.Duration(steps) * masterInterval / 256
}

// SkewTime returns the part of a backup's wait that depends on its priority (Skew_Time), for the router's VRRP version.
// In version 2 it does not depend on the interval: "( (256 - Priority) / 256 )" seconds (RFC 3768, section 6.1).
func (c *RouterConfig) SkewTime(masterInterval time.Duration) time.Duration {
	if c.version() == 2 {
		masterInterval = time.Second
	}
	return SkewTime(c.Priority, masterInterval)
}

// MasterDownInterval returns how long this router, as backup, waits for an advert before it
// takes over from a master with the given interval.
func (c *RouterConfig) MasterDownInterval(masterInterval time.Duration) time.Duration {
	return 3*masterInterval + c.SkewTime(masterInterval)
}

// Patience returns how long this router, as master, can be silent before it must assume that a backup has taken over.
// That's the MasterDownInterval of a backup whose priority is BackupPriority.
func (c *RouterConfig) Patience() time.Duration {
	eager := *c
	eager.Priority = cmp.Or(c.BackupPriority, OwnerPriority-1)
	return eager.MasterDownInterval(c.Interval)
}

// MasterDownInterval returns Active_Down_Interval of version 3 (RFC 9568, section 6.1): how long a backup of this
// priority waits for an advert before it takes over. The method [RouterConfig.MasterDownInterval] supports version 2
// as well.
func MasterDownInterval(priority uint8, masterInterval time.Duration) time.Duration {
	return 3*masterInterval + SkewTime(priority, masterInterval)
}

// carrierSettle is the minimum time that backups wait after a link comes up, whatever their interval. A switch port
// might not forward yet although it has a carrier.
const carrierSettle = time.Second

// HandoverBound returns the longest time that a resigned master waits for a successor.
func HandoverBound(interval time.Duration) time.Duration {
	return 3*interval + time.Second
}

// handoverOverlap returns how long a resigned master keeps the VIPs after its successor's first advert. This gives the
// successor time to announce them.
func handoverOverlap(interval time.Duration) time.Duration {
	return min(interval, 100*time.Millisecond)
}

package config

import (
	"slices"
	"time"
)

const (
	// RelayTimeout is the longest that a takeover with max_pause waits for the relay's rules. They normally take a few
	// milliseconds, but a backup that's short of CPU needs far longer, and it resets connections if it doesn't wait.
	RelayTimeout = 500 * time.Millisecond
	// wakeTimeout is how long a node may need after a pause, until the other one hears it.
	wakeTimeout = 500 * time.Millisecond
)

// PauseTimeout returns the longest time after a master's last advert that MaxPause explains. It is zero without that
// key.
func (v *VRRP) PauseTimeout() time.Duration {
	if v.MaxPause == 0 {
		return 0
	}
	return v.Interval + v.MaxPause + wakeTimeout
}

// PauseAfterTakeover returns for how long after a takeover a paused master may still be heard again. It is zero if no
// pause within MaxPause causes a takeover.
func (v *VRRP) PauseAfterTakeover() time.Duration {
	shortestWait := 3 * v.Interval // of a backup, after the last advert
	if v.Interval+v.MaxPause <= shortestWait {
		return 0
	}
	return v.PauseTimeout() - shortestWait
}

// LingerObstacle returns why the connections of a virtual router cannot finish on the old master, whatever its key
// linger says. The result is empty if they can.
func (c *Config) LingerObstacle(v VRRP) string {
	switch {
	case v.Move != nil:
		return "a cloud delivers packets for an address only to the node that it has moved the address to"
	case len(v.Units) > 0:
		return "its units run only on the master, and stop before a handover"
	case c.FollowsLeader(v):
		return "a node that is no longer the leader must not serve"
	}
	return ""
}

// WantsLinger reports whether a service has TCP connections at an address with a linger, and depends on their state.
func (c *Config) WantsLinger(s *Service) bool {
	lingers := func(v VRRP) bool { return v.Name == s.VRRP && v.Linger > 0 }
	return s.Protocol == "tcp" && !s.Stateless && slices.ContainsFunc(c.VRRP, lingers)
}

// ServiceLingerObstacle returns why the connections of a service cannot finish on the old master. The result is empty
// if they can, unless a node is also a real server.
func (c *Config) ServiceLingerObstacle(s *Service) string {
	switch {
	case slices.ContainsFunc(s.Servers(), Real.Local):
		return "it has a local server"
	case c.schedulesAnySegment():
		return "a stateless service makes the new master schedule the segments of all services"
	case s.NAT() && !c.groupLingers(s.VRRP):
		return "another block of its sync group has no linger, and may get the replies of the real servers"
	}
	return ""
}

func (c *Config) schedulesAnySegment() bool {
	for i := range c.Services {
		if s := &c.Services[i]; s.Stateless && s.Protocol == "tcp" {
			return true
		}
	}
	return false
}

// groupLingers reports whether all blocks that move with a block have a linger.
func (c *Config) groupLingers(block string) bool {
	group := c.GroupOf(block)
	return group == nil || !slices.ContainsFunc(c.VRRP, func(v VRRP) bool {
		return v.Linger == 0 && slices.Contains(group.Members, v.Name)
	})
}

// LingeringServices returns the services whose connections can finish on the old master, and the others.
func (c *Config) LingeringServices() (lingering, others []Service) {
	if !slices.ContainsFunc(c.VRRP, func(v VRRP) bool { return v.Linger > 0 }) {
		return nil, c.Services
	}
	for i := range c.Services {
		s := &c.Services[i]
		if c.WantsLinger(s) && c.ServiceLingerObstacle(s) == "" {
			lingering = append(lingering, *s)
		} else {
			others = append(others, *s)
		}
	}
	return lingering, others
}

package config

import (
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// Route is a route that moves with a virtual router.
type Route netif.VirtualRoute

// Rule is a routing rule that moves with a virtual router.
type Rule netif.VirtualRule

// Text formats the route as in a configuration file.
func (r Route) Text() string { return netif.VirtualRoute(r).String() }

// Text formats the rule as in a configuration file.
func (r Rule) Text() string { return netif.VirtualRule(r).String() }

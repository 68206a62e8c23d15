package director

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// setting is a choice of the operator that takes part in the decision to move the address.
type setting string

const (
	withTracker   setting = "tracker" // without a weight
	withNegative  setting = "negative"
	withPositive  setting = "positive"
	withLeader    setting = "leader"
	withKeep      setting = "keep"
	withNoPreempt setting = "nopreempt"
	withDelay     setting = "delay"
	withEqual     setting = "equal"
	withOwner     setting = "owner"
	withGroup     setting = "group"
	withUnits     setting = "units"
	withPool      setting = "pool"
	withLinger    setting = "linger"
	withSilence   setting = "silent" // no messages pass, as beside keepalived

	// These vary the trackers of a common file.
	withScript   setting = "script"   // like withNegative, but haldir does not know what it tests
	withMinor    setting = "minor"    // a second tracker with a small weight, for a server that clients can do without
	withDatabase setting = "database" // a second tracker beside withLeader, which passes on the replica too

	withSync setting = "sync" // the connection sync, which only matters together with withPool

	// These move nothing, so TestMoves does not use them.
	withVMAC       setting = "vmac"
	withVerdict    setting = "verdict"
	withMasterHook setting = "master"
	withProxy      setting = "proxy"
	withStaging    setting = "staging" // a second virtual router, which tracks the minor server
)

// alternatives lists the settings that have to meet. Those in one row exclude each other.
var alternatives = [][]setting{
	{withTracker, withNegative, withPositive, withLeader},
	{withNoPreempt, withDelay},
	{withEqual, withOwner},
	{withKeep}, {withGroup}, {withUnits}, {withPool}, {withLinger}, {withSilence},
}

// setup is the settings of one pair.
type setup []setting

// setups begins with common files. The others bring every two settings together.
var setups = []setup{
	{withTracker, withKeep, withDelay, withLinger},
	{withNegative},
	{withPool, withLinger},
	{withTracker, withUnits},
	{withNegative, withSilence},
	{withScript},
	{withNegative, withMinor},
	{withLeader, withDatabase},
	{withNegative, withPool, withSync},

	{withTracker, withOwner, withPool},
	{withTracker, withNoPreempt, withEqual, withGroup, withLinger, withSilence},
	{withNegative, withDelay, withEqual, withGroup, withUnits, withPool},
	{withNegative, withNoPreempt, withOwner, withKeep, withLinger, withSilence},
	{withPositive, withLinger},
	{withPositive, withDelay, withEqual, withKeep, withGroup, withUnits},
	{withPositive, withNoPreempt, withOwner, withKeep, withPool, withSilence},
	{withLeader, withDelay, withOwner, withGroup, withUnits, withSilence},
	{withLeader, withNoPreempt, withEqual, withUnits, withPool},
}

const (
	checkTiming     = `every = "1s", timeout = "1s", rise = 2, fall = 2`
	serverCheck     = `check = { type = "http", port = 80 }, ` + checkTiming
	minorTracker    = "tcp 127.0.0.1:8404"
	databaseTracker = "tcp 127.0.0.1:5432"
	servingUnit     = "server.service"
)

// blockKeys has the keys that a setting adds to each [[vrrp]] block, and edgeKeys those for only the first one.
var (
	blockKeys = map[setting]string{
		withKeep:      "keep_if_all_down = true\n",
		withNoPreempt: "preempt = false\n",
		withDelay:     "preempt_delay = \"12s\"\n",
		withVMAC:      "vmac = true\n",
		withLinger:    "linger = \"30s\"\n",
	}
	edgeKeys = map[setting]string{
		withVerdict:    "notify = { verdict = [\"/bin/true\"] }\n",
		withMasterHook: "notify = { master = [\"/bin/true\"] }\n",
		withProxy:      "proxy = { ports = [80] }\n",
		withUnits:      "units = [\"" + servingUnit + "\"]\n",
	}
)

// trackerKeys has the tracker that a setting adds to the first block.
var trackerKeys = map[setting]string{
	withTracker:  serverCheck,
	withNegative: serverCheck + ", weight = -60",
	withPositive: serverCheck + ", weight = 60",
	withLeader:   serverCheck + ", leader = true",
	withScript:   `script = ["/bin/true"], ` + checkTiming + ", weight = -60",
	withMinor:    "check = { port = 8404 }, " + checkTiming + ", weight = -5",
	withDatabase: "check = { port = 5432 }, " + checkTiming,
}

const groupTable = `[[sync_group]]
name = "both"
members = ["edge", "inside"]
`

const poolTable = `[[service]]
name = "web"
listen = ["192.0.2.100:8080"]
check = { type = "tcp", every = "2s", rise = 2, fall = 2 }
real = [{ address = "192.0.2.11" }]
`

const syncTable = `[connection_sync]
interface = "eth0"
id = 51
`

func (s setup) has(one setting) bool { return slices.Contains(s, one) }

func (s setup) tracks() bool { return s.trackers() != "" }

func (s setup) weighs() bool { return s.has(withNegative) || s.has(withPositive) || s.has(withScript) }

func (s setup) String() string {
	return strings.Join(slicesx.Map(s, func(one setting) string { return string(one) }), "-")
}

// text returns the configuration file.
func (s setup) text() string {
	text := s.block("edge", 100) + s.trackers() + s.keys(edgeKeys)
	if s.has(withGroup) {
		text += s.block("inside", 101) + groupTable
	}
	if s.has(withStaging) {
		text += s.block("staging", 101) + "track = [{ check = { port = 8404 }, " + checkTiming + " }]\n"
	}
	if s.has(withPool) {
		text += poolTable
	}
	if s.has(withSync) {
		text += syncTable
	}
	return text
}

// block returns a [[vrrp]] block. The number is its router ID, and the end of its address.
func (s setup) block(name string, number int) string {
	priority := 150
	switch {
	case s.has(withEqual):
		priority = 100
	case s.has(withOwner):
		priority = 255
	}
	const head = `[[vrrp]]
name = %q
interface = "eth0"
router_id = %d
addresses = ["192.0.2.%[2]d/24"]
priority = { lvs1 = %d, lvs2 = 100 }
`
	return fmt.Sprintf(head, name, number, priority) + s.keys(blockKeys)
}

// trackers returns the key track. It is empty if there are none.
func (s setup) trackers() string {
	var all []string
	for _, one := range s {
		if keys := trackerKeys[one]; keys != "" {
			all = append(all, "{ "+keys+" }")
		}
	}
	return phrase.IfSet("track = [%s]\n", strings.Join(all, ", "))
}

func (s setup) keys(all map[setting]string) (text string) {
	for _, one := range s {
		text += all[one]
	}
	return text
}

func (s setup) load() (*config.Config, error) {
	return load.Texts([]config.Text{{Name: "haldir.toml", Text: s.text()}}, load.Options{Node: "lvs1"})
}

func TestSetupsCoverEveryTwoSettings(t *testing.T) {
	for i, row := range alternatives {
		for _, one := range row {
			for _, other := range slices.Concat(alternatives[i+1:]...) {
				both := setup{one, other}
				_, refusal := both.load()
				covers := func(s setup) bool { return s.has(one) && s.has(other) }
				if refusal == nil && !slices.ContainsFunc(setups, covers) {
					t.Errorf("no setup has %s and %s", one, other)
				}
			}
		}
	}
}

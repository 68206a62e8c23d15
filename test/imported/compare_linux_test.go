package imported

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var seed = flag.Uint64("seed", 1, "the seed of the virtual servers that TestImportedVirtualServers generates")

// checkSeconds is the interval of the checks.
const checkSeconds = 3

const theirFile = "/etc/keepalived/keepalived.conf"

// importedRows is a generated keepalived.conf, and its import.
type importedRows struct {
	*keepalived.Result
	rows   []row
	file   string
	notes  [][]keepalived.Note // of each row
	config *config.Config
}

func importRows(t *testing.T, rows []row) *importedRows {
	var file strings.Builder
	file.WriteString("vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\npriority 150\n" +
		"virtual_ipaddress {\n192.0.2.100/24\n192.0.2.101/24\n}\nvirtual_ipaddress_excluded {\n2001:db8::100/64\n")
	for i, r := range rows {
		if strings.Contains(r.head+r.group, "~") && !r.unheld {
			file.WriteString(ownAddress(firstRow+i) + "\n")
		}
	}
	file.WriteString("}\n}\n")
	rowAt := slices.Repeat([]int{-1}, 1+strings.Count(file.String(), "\n")) // by the number of a line
	for i, r := range rows {
		text := r.text(firstRow + i)
		file.WriteString(text)
		rowAt = append(rowAt, slices.Repeat([]int{i}, strings.Count(text, "\n"))...)
	}

	m := &importedRows{rows: rows, file: file.String(), notes: make([][]keepalived.Note, len(rows))}
	var err error
	sources := []keepalived.Source{{Node: "lvs1", Path: "/k", Name: "k"}, {Node: "lvs2", Priority: 100}}
	m.Result, err = keepalived.Import(fstest.MapFS{"k": {Data: []byte(m.file)}}, sources)
	testenv.Must(t, err)
	m.config, err = load.Texts([]config.Text{{Name: "haldir.toml", Text: m.Text}}, load.Options{Node: "lvs1"})
	testenv.Must(t, err)
	for _, n := range m.Notes {
		for _, at := range n.Places {
			if i := rowAt[at.Line]; i >= 0 {
				m.notes[i] = append(m.notes[i], n)
			}
		}
	}
	return m
}

// rowOf returns the index of the row that has a listener or a mark.
func (m *importedRows) rowOf(key ipvsctl.ServiceKey) int {
	b := key.Address.AsSlice()
	switch {
	case key.FWMark != 0:
		return int(key.FWMark) - firstRow
	case netip.MustParsePrefix("198.18.0.0/16").Contains(key.Address):
		return int(b[2])<<8 + int(b[3]) - firstRow
	case key.Port < firstRow:
		return slices.IndexFunc(m.rows, func(r row) bool { return strings.HasPrefix(r.head, key.Address.String()+" ") })
	}
	return int(key.Port) - firstRow
}

// byRow sorts a table into the rows, in a form that does not depend on how a program says the same thing.
func (m *importedRows) byRow(table []ipvsctl.Service) [][]ipvsctl.Service {
	rows := make([][]ipvsctl.Service, len(m.rows))
	for _, s := range table {
		if s.Key.FWMark >= m.config.MarkBase { // only for the programs on a master that's also a real server
			continue
		}
		if s.Scheduler != "sh" && s.Scheduler != "mh" { // the others ignore flags
			s.Flags = 0
		}
		for _, s.Key = range m.keysOf(s.Key) {
			s.Dests = slices.Clone(s.Dests)
			for i, d := range s.Dests {
				s.Dests[i].Key.Port = cmp.Or(d.Key.Port, s.Key.Port)              // zero keeps the port
				if d.Key.Address.IsLoopback() || d.Key.Address == s.Key.Address { // the method makes no difference
					s.Dests[i].Key.Address = netip.IPv4Unspecified()
					s.Dests[i].Forward = ipvsctl.DR
				}
			}
			i := m.rowOf(s.Key)
			rows[i] = append(rows[i], s)
		}
	}
	return rows
}

// keysOf returns the listeners for all ports that haldir has replaced by a mark, or else the key itself.
func (m *importedRows) keysOf(key ipvsctl.ServiceKey) (keys []ipvsctl.ServiceKey) {
	if key.FWMark == 0 || key.FWMark >= firstRow {
		return []ipvsctl.ServiceKey{key}
	}
	for _, s := range m.config.Services {
		if s.FWMark == key.FWMark {
			protocol, _ := ipvsctl.ParseProtocol(s.Protocol) // the configuration is valid
			for _, address := range s.Addresses() {
				keys = append(keys, ipvsctl.ServiceKey{Address: address, Protocol: protocol})
			}
		}
	}
	return keys
}

// describe returns a text that is the same for equal services, after a function has hidden something. It may be nil.
func describe(services []ipvsctl.Service, hide func(*ipvsctl.Service)) string {
	var lines []string
	for i := range services {
		if hide != nil {
			hide(&services[i])
		}
		s := services[i]
		slices.SortFunc(s.Dests, func(a, b ipvsctl.Dest) int {
			return cmp.Or(a.Key.Address.Compare(b.Key.Address), cmp.Compare(a.Key.Port, b.Key.Port))
		})
		if s.Scheduler != "" {
			lines = append(lines, fmt.Sprint(s))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n\t\t")
}

// comparison runs keepalived and haldir side by side.
type comparison struct {
	*testing.T
	*importedRows
	theirs, ours *site
	seen         map[string]bool // the listed differences that have occurred
	reported     map[int]bool    // the rows that have failed the test
}

// TestImportedVirtualServers runs hundreds of generated virtual servers under keepalived, and after the import under
// haldir. After each event, the tables, the addresses and the fates of connections may differ only as the manual lists.
func TestImportedVirtualServers(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.Program(t, "keepalived", "keepalived")
	rows := generateRows()
	t.Logf("%d virtual servers from seed %d", len(rows), *seed)
	c := &comparison{T: t, seen: map[string]bool{}, reported: map[int]bool{}}
	c.theirs = newSite(t, "keepalived --dont-fork --log-console --no-syslog --dump-conf --use-file "+theirFile)
	c.ours = newSite(t, "haldir run")
	c.install(rows)
	c.eachSite(func(s *site) {
		for i, r := range rows {
			if r.talks {
				s.serve(":" + strconv.Itoa(firstRow+i))
			}
		}
		for _, server := range []string{serverA, serverB, steadyServer} {
			s.toggle(server)
		}
	})
	c.eachSite(func(s *site) { s.daemon.Start() })
	c.eachSite(func(s *site) {
		testenv.Await(t, "a master", func() bool { return slices.Contains(s.addresses(), netip.MustParseAddr(sharedVIP)) })
	})
	c.compare("the start without C", true)
	c.compareChecks()

	events := []struct{ name, server string }{
		{"C starts", serverC}, {"A fails", serverA}, {"B fails", serverB}, {"all are down", serverC},
		{"B returns", serverB}, {"A returns", serverA},
	}
	for _, e := range events {
		c.play(e.name, func(s *site) { s.toggle(e.server) })
	}
	rows = generateRows()
	for i, r := range rows {
		if r.reload != nil {
			r.reload(&rows[i])
		}
	}
	c.install(rows)
	c.play("a reload", func(s *site) {
		if s == c.theirs {
			s.daemon.Signal(syscall.SIGHUP)
		} else {
			s.director.Run("haldir reload --force") // some pools lose their quorum
		}
	})

	for _, a := range allowances {
		if !c.seen[a.name] && !a.unseen {
			t.Errorf("the listed difference %q has not occurred", a.name)
		}
	}
}

func (c *comparison) eachSite(do func(*site)) {
	do(c.theirs)
	do(c.ours)
}

// install writes the files of both programs.
func (c *comparison) install(rows []row) {
	c.importedRows = importRows(c.T, rows)
	c.theirs.director.Write(theirFile, c.file, 0o600)
	c.ours.director.Write(testsite.ConfigPath, c.Text, 0o600)
}

// fail reports the first difference of a row.
func (c *comparison) fail(i int, event, theirs, ours string) {
	if !c.reported[i] {
		c.reported[i] = true
		text := strings.ReplaceAll(c.rows[i].text(firstRow+i), "\n", "; ")
		c.Errorf("%s, after %q: %s\n\tkeepalived: %s\n\thaldir:     %s", c.rows[i].name, event, text, theirs, ours)
	}
}

// listed reports whether the list has a difference, and the report names it in a row if it has to.
func (c *comparison) listed(i int, name string) bool {
	return slices.ContainsFunc(allowances, func(a allowance) bool {
		return a.name == name && a.appliesTo(c.rows[i], c.notes[i])
	})
}

// play compares the effects of an event, also on connections that were opened before it.
func (c *comparison) play(event string, happen func(*site)) {
	table := c.byRow(c.theirs.table())
	var talking []int
	for i, r := range c.rows {
		if r.talks && len(table[i][0].Dests) > 0 && !c.reported[i] {
			talking = append(talking, i)
			c.eachSite(func(s *site) { s.connect(firstRow + i) })
		}
	}
	c.eachSite(happen)
	c.compare(event, false)

	theirs, ours := make([]bool, len(c.rows)), make([]bool, len(c.rows))
	var all sync.WaitGroup
	for _, i := range talking {
		all.Go(func() { theirs[i] = continues(c.theirs.open[firstRow+i]) })
		all.Go(func() { ours[i] = continues(c.ours.open[firstRow+i]) })
	}
	all.Wait()
	fates := map[bool]string{true: "the connection continues", false: "the connection has ended"}
	for _, i := range talking {
		switch {
		case theirs[i] == ours[i]:
		case ours[i] && c.listed(i, c.rows[i].fate): // no listed difference cuts a connection
			c.seen[c.rows[i].fate] = true
		default:
			c.fail(i, event, fates[theirs[i]], fates[ours[i]])
		}
	}
}

// compare waits until the tables are equal, and compares the addresses. Equal tables count only after both programs
// have had the time to check each server, and if they are still equal at the next look.
func (c *comparison) compare(event string, atStart bool) {
	const period = (checkSeconds + 1) * time.Second
	look := time.NewTimer(period)
	deadline := time.Now().Add(testenv.Patience)
	var seen map[string]bool
	for equal := 0; equal < 2; look.Reset(time.Second) {
		<-look.C
		var differing map[int][2]string
		differing, seen = c.compareTables(atStart)
		equal++
		if len(differing) == 0 {
			continue
		}
		equal = 0
		if time.Now().After(deadline) {
			for _, i := range slices.Sorted(maps.Keys(differing)) {
				c.fail(i, event, differing[i][0], differing[i][1])
			}
		}
	}
	maps.Copy(c.seen, seen)
	c.compareAddresses(event)
}

// compareTables returns the rows that differ although they should not, and the listed differences that occur.
func (c *comparison) compareTables(atStart bool) (differing map[int][2]string, seen map[string]bool) {
	differing, seen = map[int][2]string{}, map[string]bool{}
	theirs, ours := c.byRow(c.theirs.table()), c.byRow(c.ours.table())
	for i := range c.rows {
		texts := [2]string{describe(theirs[i], nil), describe(ours[i], nil)}
		for _, a := range allowances {
			applies := texts[0] != texts[1] && a.hide != nil && (atStart || !a.onlyAtStart)
			if applies && c.listed(i, a.name) {
				texts = [2]string{describe(theirs[i], a.hide), describe(ours[i], a.hide)}
				seen[a.name] = seen[a.name] || texts[0] == texts[1]
			}
		}
		if texts[0] != texts[1] && !c.reported[i] {
			differing[i] = texts
		}
	}
	maps.DeleteFunc(seen, func(_ string, occurs bool) bool { return !occurs })
	return differing, seen
}

func (c *comparison) compareAddresses(event string) {
	theirs, ours := c.theirs.addresses(), c.ours.addresses()
	for _, address := range slices.Concat(theirs, ours) {
		isNamed := func(n keepalived.Note) bool {
			return strings.Contains(n.Text, "the master will now take it") && slices.Contains(n.About, address.String())
		}
		switch {
		case !slices.Contains(ours, address):
			c.Errorf("after %q only keepalived has %s", event, address)
		case slices.Contains(theirs, address):
		case slices.ContainsFunc(c.Notes, isNamed):
			c.seen[unheldAddress] = true
		default:
			c.Errorf("after %q only haldir has %s, and the report does not say so", event, address)
		}
	}
}

// dumpedCheck matches a check of the steady server in the dump of keepalived's configuration.
var dumpedCheck = regexp.MustCompile(`(?s)\]:tcp:(\d+) -> \[` + steadyServer + `\].*?Delay loop = (\d+) us.*?` +
	`Retries = (\d+)\n(?:[^\n]*  Delay before retry = (\d+) us)?.*?Timeout = ([\d.]+)`)

// compareChecks compares the times of checks, which the tables do not show.
func (c *comparison) compareChecks() {
	dumped := map[int]string{}
	for _, m := range dumpedCheck.FindAllStringSubmatch(strings.Join(c.theirs.daemon.Log(), "\n"), -1) {
		port, _ := strconv.Atoi(m[1])
		dumped[port] = fmt.Sprintf("every %s us, %s retries after %s us, timeout %s s", m[2], m[3], m[4], m[5])
	}
	for _, s := range c.config.Services {
		port := int(s.Listen[0].Port())
		if s.Real[0].Address.String() != steadyServer || len(s.Real) > 1 {
			continue
		}
		check := s.ChecksOf(s.Real[0])[0]
		retryDelay := ""
		if check.Fall > 1 {
			retryDelay = fmt.Sprint(check.EveryDoubt.Microseconds())
		}
		ours := fmt.Sprintf("every %d us, %d retries after %s us, timeout %f s",
			check.Every.Microseconds(), check.Fall-1, retryDelay, check.Timeout.Seconds())
		switch {
		case dumped[port] == ours:
		case c.listed(port-firstRow, timesOfChecks):
			c.seen[timesOfChecks] = true
		default:
			c.fail(port-firstRow, "the start", dumped[port], ours)
		}
	}
}

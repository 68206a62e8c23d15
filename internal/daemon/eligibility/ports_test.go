package eligibility

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// In each case, the two firewalls differ in one port.
func TestOnlyPortsOfClientsAreCompared(t *testing.T) {
	tests := map[string]struct {
		differs, openOnBoth, used string
		want                      bool
	}{
		"a port of the web":                 {differs: "443/tcp", openOnBoth: "80/tcp", used: "80/tcp", want: true},
		"the tracked port":                  {differs: "8404/tcp", openOnBoth: "9100/tcp", want: true},
		"a tracked UDP port beside the web": {differs: "53/udp", openOnBoth: "80/tcp", want: true},
		"a port with clients":               {differs: "5432/tcp", openOnBoth: "8404/tcp", used: "5432/tcp", want: true},
		"the tracked port with clients":     {differs: "8404/tcp", openOnBoth: "80/tcp", used: "8404/tcp", want: true},
		"an exporter":                       {differs: "9100/tcp", openOnBoth: "8404/tcp"},
		"a health port beside the web":      {differs: "8404/tcp", openOnBoth: "80/tcp"},
		"a health port beside a database":   {differs: "8404/tcp", openOnBoth: "5432/tcp", used: "5432/tcp"},
	}
	for name, test := range tests {
		factsWith := func(master, backup doctor.Ports) Facts {
			s := asBackup()
			s.Config.Services = nil
			s.Config.VRRP[0].Track = []config.Tracker{{Kind: config.TrackCheck, Check: &config.Check{Port: 8404}}}
			s.report.OpenPorts = hindrance.NamesOf(master.Open...)
			s.report.ClosedPorts = hindrance.NamesOf(master.Closed...)
			s.report.UsedPorts = hindrance.NamesOf(test.used)
			s.Ports = map[string]doctor.Ports{"edge": backup}
			return s.Facts()
		}
		open := doctor.Ports{Open: []string{test.openOnBoth, test.differs}}
		closed := doctor.Ports{Open: []string{test.openOnBoth}, Closed: []string{test.differs}}

		if outage := factsWith(closed, open).Router("edge").At("lvs2").Outage; (outage != "") != test.want {
			t.Errorf("%s, closed on the master: the outage is %q", name, outage)
		}
		if outage := factsWith(closed, closed).Router("edge").At("lvs2").Outage; outage != "" {
			t.Errorf("%s, closed on both: the outage is %q", name, outage)
		}
		f := factsWith(open, closed)
		r := f.Router("edge")
		if h := f.Hindrances(r, r.At("lvs1")); h.Has(hindrance.Firewall) != test.want {
			t.Errorf("%s, closed on the backup: its hindrances are %v", name, h)
		}
	}
}

func TestPortOfAServiceHindersABackupButOnlyTheMasterReportsAnOutage(t *testing.T) {
	s := asBackup()
	s.report.OpenPorts = hindrance.NamesOf("25/tcp")
	s.report.ClosedPorts = hindrance.NamesOf("587/tcp")
	s.Ports = map[string]doctor.Ports{"edge": {Open: []string{"587/tcp"}, Closed: []string{"25/tcp"}}}
	f := s.Facts()
	r := f.Router("edge")
	if h := f.Hindrances(r, r.At("lvs1")); !h.Has(hindrance.Firewall) {
		t.Errorf("the hindrances of the backup are %v, want its firewall", h)
	}
	if outage := r.At("lvs2").Outage; outage != "" {
		t.Errorf("the outage is %q, although the master reports none", outage)
	}
}

func TestNodeHasToListenOnThePortsThatClientsUseOnAnother(t *testing.T) {
	database := []string{"5432/tcp"}
	factsWith := func(master, backup doctor.Ports) (Facts, Router) {
		s := asBackup()
		s.Config.Services = nil
		s.report.NeededPorts = hindrance.NamesOf(master.Needed...)
		s.report.MissingPorts = hindrance.NamesOf(master.Missing...)
		s.Ports = map[string]doctor.Ports{"edge": backup}
		f := s.Facts()
		return f, f.Router("edge")
	}
	f, r := factsWith(doctor.Ports{Needed: database}, doctor.Ports{Missing: database})
	objections := f.Objections(r, r.At("lvs2"), r.At("lvs1"))
	if !slices.Contains(objections, hindrance.Of(hindrance.NotListening, database...)) {
		t.Errorf("the objections to a handover are %v, want the port", objections)
	}
	f, r = factsWith(doctor.Ports{}, doctor.Ports{Missing: database})
	if h := f.Hindrances(r, r.At("lvs1")); h.Has(hindrance.NotListening) {
		t.Errorf("the master no longer needs the port, but the backup's hindrances are %v", h)
	}
	if _, r = factsWith(doctor.Ports{Missing: database}, doctor.Ports{Needed: database}); r.At("lvs2").Outage == "" {
		t.Error("the new master lacks the port, but has no outage")
	}
}

func TestOnlyAPortOfClientsWithoutAResultIsUntested(t *testing.T) {
	master := Member{Node: "a", Master: true, OpenPorts: hindrance.NamesOf("80/tcp", "9100/tcp")}
	web := hindrance.NamesOf("80/tcp")
	r := Router{Members: []Member{
		master, {Node: "open", OpenPorts: web}, {Node: "closed", ClosedPorts: web}, {Node: "new"},
	}}
	for node, want := range map[string]bool{"open": false, "closed": false, "new": true} {
		if got := r.Untested(node); got != want {
			t.Errorf("%s is untested: %v, want %v", node, got, want)
		}
	}
}

func TestClosedPortWaitsForAResultOfTheMaster(t *testing.T) {
	web := hindrance.NamesOf("80/tcp")
	for name, c := range map[string]struct {
		onMaster, onBackup hindrance.Names // the closed ports
		want               bool
	}{
		"a master without a result": {onBackup: web, want: true},
		"closed on both":            {onMaster: web, onBackup: web},
		"no port of clients":        {onBackup: hindrance.NamesOf("9100/tcp")},
		"neither has a result":      {},
	} {
		r := Router{Members: []Member{
			{Node: "a", Master: true, ClosedPorts: c.onMaster}, {Node: "b", ClosedPorts: c.onBackup},
		}}
		if got := r.Untested("b"); got != c.want {
			t.Errorf("%s: untested is %v", name, got)
		}
	}
}

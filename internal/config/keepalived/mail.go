package keepalived

import (
	"cmp"
	"slices"
)

// mail adds a note if keepalived sends mail. Many files have the settings of the sample file, but no alerts.
func (t *translator) mail() {
	server := t.global.get("smtp_server")
	if server == nil {
		return
	}
	if asksForAlerts(t.root) || t.alertsForChecks() {
		t.notes.todo(server.Place, server.name, "haldir sends no mail: send it from a program (docs/notify.md)")
	}
}

// asksForAlerts reports whether a statement, or one in its block, switches alerts on.
func asksForAlerts(s *statement) bool {
	if slices.Contains([]string{"smtp_alert", "smtp_alert_vrrp", "smtp_alert_checker"}, s.name) {
		return s.isOn()
	}
	return slices.ContainsFunc(s.block, asksForAlerts)
}

// alertsForChecks reports whether keepalived sends mail about real servers, which it does by default.
func (t *translator) alertsForChecks() bool {
	setting := cmp.Or(t.global.get("smtp_alert_checker"), t.global.get("smtp_alert"))
	if len(t.services) == 0 || setting != nil {
		return false
	}
	return t.global.get("no_checker_emails") == nil
}

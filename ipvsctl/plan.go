package ipvsctl

// Plan returns the operations that turn the actual table into the desired one, in the order in which they must be
// executed. It has no side effects.
//
// If a desired service exists, Plan updates it in place, and never deletes and adds it again. It deletes a service that
// is not desired only if the function owned returns true for its key. If owned is nil, it deletes no service. All
// additions and updates come before the deletions. Deleting a service also deletes its destinations.
//
// The desired table must pass Validate. If it has several entries with the same key, Plan uses the first one.
func Plan(desired Table, actual LiveTable, owned func(ServiceKey) bool) []Op {
	return plan(desired.Canonical(), actual, owned)
}

// plan is Plan for a canonical table.
func plan(desired Table, actual LiveTable, owned func(ServiceKey) bool) []Op {
	actual = sorted(actual)
	expectedAdditions := growth(desired, actual)
	p := planner{changes: make([]Op, 0, expectedAdditions)}
	for want, live := range servicePairs(desired, actual) {
		switch {
		case live == nil: // desired, but not in the kernel
			p.changes = append(p.changes, Op{Kind: AddService, Service: want.canonicalSettings()})
			p.planDests(want, nil)
		case want != nil: // in both tables
			current := live.canonicalSettings()
			if live.Irregular != "" || !current.sameSettings(want) {
				p.changes = append(p.changes, Op{Kind: UpdateService, Service: want.canonicalSettings()})
			}
			p.planDests(want, live.Dests)
		case owned != nil && owned(live.Key): // in the kernel, but not desired
			p.serviceDeletions = append(p.serviceDeletions, Op{Kind: DeleteService, Service: Service{Key: live.Key}})
		}
	}
	ops := append(p.changes, p.destDeletions...)
	return append(ops, p.serviceDeletions...)
}

// Foreign returns the sorted keys of the services that are neither desired nor owned. Plan does not
// change them.
func Foreign(desired Table, actual LiveTable, owned func(ServiceKey) bool) []ServiceKey {
	var foreign []ServiceKey
	for want, live := range servicePairs(desired.Canonical(), sorted(actual)) {
		if want != nil {
			continue
		}
		if owned == nil || !owned(live.Key) {
			foreign = append(foreign, live.Key)
		}
	}
	return foreign
}

// growth returns how many more objects the desired table contains than the actual one. This estimates the number of
// additions.
func growth(desired Table, actual LiveTable) int {
	n := len(desired) - len(actual)
	for i := range desired {
		n += len(desired[i].Dests)
	}
	for i := range actual {
		n -= len(actual[i].Dests)
	}
	return max(n, 0)
}

// planner collects the operations by phase.
type planner struct {
	changes          []Op // additions and updates
	destDeletions    []Op
	serviceDeletions []Op
}

// planDests plans the destinations of one service: additions before updates.
func (p *planner) planDests(s *Service, actual []LiveDest) {
	service := Service{Key: s.Key}
	var updates []Op
	for want, live := range destPairs(s.Dests, actual) {
		switch {
		case live == nil:
			p.changes = append(p.changes, Op{Kind: AddDest, Service: service, Dest: *want})
		case want == nil:
			p.destDeletions = append(p.destDeletions, Op{Kind: DeleteDest, Service: service, Dest: live.Dest})
		case *want != live.Dest:
			updates = append(updates, Op{Kind: UpdateDest, Service: service, Dest: *want})
		}
	}
	p.changes = append(p.changes, updates...)
}

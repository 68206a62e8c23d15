package healthcheck

import "time"

// A Digest confirms the verdicts of many targets at once, where nothing has changed but the time and duration of the
// last check. Its slices are parallel, with one element for each target. See [Runner.Digest].
type Digest struct {
	IDs     []string `json:"ids"`
	Checked []int64  `json:"checked_ms"` // when the last check ended, in milliseconds since 1970
	Took    []int64  `json:"took_us"`    // its duration, in microseconds
}

func (d *Digest) add(v Verdict) {
	d.IDs = append(d.IDs, v.ID)
	d.Checked = append(d.Checked, v.Checked.UnixMilli())
	d.Took = append(d.Took, v.Duration.Microseconds())
}

// Confirm applies the digest to verdicts, a map keyed by target ID. It skips targets that the map lacks, and targets
// whose verdict comes from a later check.
func (d Digest) Confirm(verdicts map[string]Verdict) {
	for i, id := range d.IDs {
		v, found := verdicts[id]
		complete := i < len(d.Checked) && i < len(d.Took)
		if !found || !complete {
			continue
		}
		checked := time.UnixMilli(d.Checked[i])
		if checked.After(v.Checked) {
			v.Checked = checked
			v.Duration = time.Duration(d.Took[i]) * time.Microsecond
			verdicts[id] = v
		}
	}
}

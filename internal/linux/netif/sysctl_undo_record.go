package netif

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// recordVersion is the version of the format on disk.
const recordVersion = 1

// undoRecord is the saved state of the changed sysctls.
type undoRecord struct {
	Version int `json:"version"`
	// Boot identifies the boot of the kernel, because a reboot undoes everything.
	Boot    string      `json:"boot"`
	Entries []undoEntry `json:"entries"` // in the order in which they are applied
}

// undoEntry is one sysctl.
type undoEntry struct {
	Path    string `json:"path"`
	Earlier string `json:"earlier"` // the value found before our first change
	// Ours lists the values that we set. It holds two while a new value replaces an old one, and none if only Cause
	// changes this sysctl.
	Ours []string `json:"ours,omitempty"`
	// Cause is another sysctl that we set and that also changes this one. Along lists the values that this sysctl gets
	// when Cause is set or restored.
	Cause string   `json:"cause,omitempty"`
	Along []string `json:"along,omitempty"`
}

// expects reports whether a value is the sysctl's original value, or the result of one of our changes.
func (e undoEntry) expects(value string) bool {
	expected := slices.Concat([]string{e.Earlier}, e.Ours, e.Along)
	return slices.ContainsFunc(expected, func(known string) bool {
		return sameValue(known, value)
	})
}

// find returns the index of the entry of a sysctl, or -1.
func (r *undoRecord) find(path string) int {
	return slices.IndexFunc(r.Entries, func(e undoEntry) bool { return e.Path == path })
}

// put adds an entry. If the sysctl already has one, put merges the new values into it and leaves the field Earlier
// unchanged.
func (r *undoRecord) put(e undoEntry) {
	i := r.find(e.Path)
	if i < 0 {
		r.Entries = append(r.Entries, e)
		return
	}
	known := &r.Entries[i]
	known.Ours = union(known.Ours, e.Ours)
	known.Along = union(known.Along, e.Along)
	known.Cause = cmp.Or(known.Cause, e.Cause)
}

func union(a, b []string) []string {
	for _, value := range b {
		if !slices.Contains(a, value) {
			a = append(slices.Clip(a), value)
		}
	}
	return a
}

// decodeRecord accepts only a complete record.
func decodeRecord(data []byte) (*undoRecord, error) {
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, errors.New("the file is empty")
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	var r undoRecord
	if err := d.Decode(&r); err != nil {
		return nil, err
	}
	if d.More() {
		return nil, errors.New("unexpected data after the end")
	}
	if r.Version != recordVersion {
		return nil, fmt.Errorf("version %d, want %d", r.Version, recordVersion)
	}
	for i, e := range r.Entries {
		if _, err := sysctlFile(e.Path); err != nil {
			return nil, fmt.Errorf("entry %d: %q is %w", i, e.Path, err)
		}
		hasValue := len(e.Ours) > 0 || len(e.Along) > 0
		duplicate := r.find(e.Path) != i
		if !hasValue || duplicate {
			return nil, fmt.Errorf("entry %d: %s has no value or is a duplicate", i, e.Path)
		}
	}
	return &r, nil
}

package apply

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// serviceRecord is the record of our IPVS services, including those that are no longer configured.
// It is a file in the run directory, so that a later process can remove those services.
type serviceRecord struct {
	path    string
	current map[ipvsctl.ServiceKey]bool // the content of the file; never modified, only replaced
}

// RecordedServices is the format of the record.
type RecordedServices struct {
	Services []ipvsctl.ServiceKey `json:"services"`
}

// openServiceRecord reads the record of a previous process. After an error the record is empty.
func openServiceRecord(runDir string) (*serviceRecord, error) {
	r := &serviceRecord{path: filepath.Join(runDir, "services.json"), current: make(map[ipvsctl.ServiceKey]bool)}
	var saved RecordedServices
	err := statefile.Load(r.path, &saved)
	for _, key := range saved.Services {
		r.current[key] = true
	}
	return r, err
}

// add records services before they are loaded. The caller must not modify the map afterwards.
func (r *serviceRecord) add(services map[ipvsctl.ServiceKey]bool) error {
	if maps.Equal(services, r.current) {
		r.current = services // share the caller's map, so that the equal one can be freed
		return nil
	}
	union := maps.Clone(r.current)
	maps.Copy(union, services)
	return r.replace(union)
}

// replace makes the record hold exactly these services. The caller must not modify the map afterwards.
func (r *serviceRecord) replace(services map[ipvsctl.ServiceKey]bool) error {
	if maps.Equal(services, r.current) {
		return nil
	}
	keys := slices.SortedFunc(maps.Keys(services), ipvsctl.ServiceKey.Compare)
	if err := statefile.Save(r.path, RecordedServices{Services: keys}); err != nil {
		return err
	}
	r.current = services
	return nil
}

// remove deletes the record.
func (r *serviceRecord) remove() error {
	r.current = make(map[ipvsctl.ServiceKey]bool)
	return statefile.Remove(r.path)
}

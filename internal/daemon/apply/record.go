package apply

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// serviceRecord lists the IPVS services that belong to haldir, including those that are no longer configured but may
// still be in the kernel. It's saved in the run directory so that a later director process can remove those.
type serviceRecord struct {
	path    string
	current map[ipvsctl.ServiceKey]bool // the content of the file; never modified, only replaced
}

// RecordedServices is the format of services.json, the file in the run directory that lists haldir's IPVS services.
type RecordedServices struct {
	Services []ipvsctl.ServiceKey `json:"services"`
}

// openServiceRecord reads the list of IPVS services that a previous process saved in runDir. If that fails, it returns
// an empty, usable record along with the error.
func openServiceRecord(runDir string) (*serviceRecord, error) {
	r := &serviceRecord{path: filepath.Join(runDir, "services.json"), current: make(map[ipvsctl.ServiceKey]bool)}
	var saved RecordedServices
	err := statefile.Load(r.path, &saved)
	for _, key := range saved.Services {
		r.current[key] = true
	}
	return r, err
}

// add adds services to the saved list. Call it before adding them to the kernel, so that a crash can't leave one behind
// unlisted. The caller must not modify the map afterward.
func (r *serviceRecord) add(services map[ipvsctl.ServiceKey]bool) error {
	if maps.Equal(services, r.current) {
		r.current = services // share the caller's map, so that the equal one can be freed
		return nil
	}
	union := maps.Clone(r.current)
	maps.Copy(union, services)
	return r.replace(union)
}

// replace makes the saved list contain exactly these services. The caller must not modify the map afterward.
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

// remove empties the list and deletes its file.
func (r *serviceRecord) remove() error {
	r.current = make(map[ipvsctl.ServiceKey]bool)
	return statefile.Remove(r.path)
}

package netif

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// SysctlChange is a sysctl that was set.
type SysctlChange struct {
	Path  string `json:"path"`
	From  string `json:"from"` // the value found by this call
	Value string `json:"value"`
}

// SysctlLeft is a sysctl that was not restored, because another program changed it after us.
type SysctlLeft struct {
	Path    string `json:"path"`
	Earlier string `json:"earlier"` // the value before our first change
	Ours    string `json:"ours"`
	Now     string `json:"now"`
}

// SysctlRestore is the result of RestoreSysctls.
type SysctlRestore struct {
	Restored []SysctlChange
	Left     []SysctlLeft
}

// ApplySysctls sets the sysctls in the list want and verifies them. If an earlier call with the same record set a
// sysctl that is no longer in the list, ApplySysctls restores it. The record is a file in an existing directory that a
// reboot clears, such as one below /run.
//
// It saves all previous values to disk before the first change, and never replaces a saved
// value. So it can be repeated at any time, even after a crash in the middle.
//
// It ignores sysctls of missing interfaces. Repeat the call when the interface exists.
//
// If the list contains Forwarding6, ApplySysctls also keeps Router Advertisements working on every interface. It
// adapts IPVSReuseMode to the host.
//
// ApplySysctls changes nothing if a wanted sysctl cannot be read, or if the record is damaged or cannot be written. If
// one sysctl cannot be set, the others are still set.
func ApplySysctls(record string, want []Sysctl) ([]SysctlChange, error) {
	unlock, err := lockRecord(record)
	if err != nil {
		return nil, fmt.Errorf("applying sysctls: %w", err)
	}
	defer unlock()
	u := undo{sys: hostSysctls{}, record: record}
	changes, err := u.apply(want)
	if err != nil {
		return changes, fmt.Errorf("applying sysctls: %w", err)
	}
	return changes, nil
}

// RestoreSysctls restores the values from before the first ApplySysctls, in reverse order, and removes the record.
// Without a record it does nothing. It leaves values alone that another program changed, and lists them in the result.
// If it cannot restore a value, it keeps the record, so that the call can be repeated.
func RestoreSysctls(record string) (SysctlRestore, error) {
	unlock, err := lockRecord(record)
	if errors.Is(err, fs.ErrNotExist) {
		return SysctlRestore{}, nil
	}
	if err != nil {
		return SysctlRestore{}, fmt.Errorf("restoring sysctls: %w", err)
	}
	defer unlock()
	u := undo{sys: hostSysctls{}, record: record}
	result, err := u.restore()
	if err != nil {
		return result, fmt.Errorf("restoring sysctls: %w", err)
	}
	return result, nil
}

// undoSystem is the interface through which the type undo accesses the system. Tests simulate a crash between any two
// calls.
type undoSystem interface {
	// boot returns the ID of the current boot.
	boot() (string, error)
	readSysctl(path string) (string, error)
	writeSysctl(path, value string) error
	// interfaces lists the directories below path.
	interfaces(path string) ([]string, error)
	readFile(name string) ([]byte, error)
	// replace and remove are atomic and synced. Removing a missing file is not an error.
	replace(name string, data []byte) error
	remove(name string) error
}

// undo applies and restores sysctls with one record.
type undo struct {
	sys    undoSystem
	record string // the path of the file that holds the undoRecord
}

// load returns the record, or an empty one if there is none since the last boot.
func (u undo) load() (*undoRecord, error) {
	boot, err := u.sys.boot()
	if err != nil {
		return nil, err
	}
	data, err := u.sys.readFile(u.record)
	if errors.Is(err, fs.ErrNotExist) {
		return &undoRecord{Version: recordVersion, Boot: boot}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the undo record %s: %w", u.record, err)
	}
	r, err := decodeRecord(data)
	if err != nil {
		return nil, fmt.Errorf("the undo record %s is damaged, so the previous values are unknown; "+
			"nothing was changed%s: %w", u.record,
			phrase.Remedy("check the sysctls by hand, then delete it"), &statefile.Damaged{Path: u.record, Err: err})
	}
	if r.Boot != boot {
		return &undoRecord{Version: recordVersion, Boot: boot}, nil
	}
	return r, nil
}

func (u undo) save(r *undoRecord) error {
	data, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return fmt.Errorf("encoding the undo record: %w", err)
	}
	if err := u.sys.replace(u.record, append(data, '\n')); err != nil {
		return fmt.Errorf("writing the undo record %s failed, so nothing was changed%s: %w",
			u.record, phrase.Remedyf("free space in %s, and make it writable for root", path.Dir(u.record)), err)
	}
	return nil
}

// discard removes the record.
func (u undo) discard() error {
	if err := u.sys.remove(u.record); err != nil {
		return fmt.Errorf("removing the undo record %s: %w", u.record, err)
	}
	return nil
}

// hostSysctls is the undoSystem of this host.
type hostSysctls struct{}

func (hostSysctls) boot() (string, error) { return ReadSysctl("kernel/random/boot_id") }

func (hostSysctls) readSysctl(path string) (string, error) { return ReadSysctl(path) }

func (hostSysctls) writeSysctl(path, value string) error { return WriteSysctl(path, value) }

func (hostSysctls) interfaces(path string) ([]string, error) {
	file, err := sysctlFile(path)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(file)
	if err != nil {
		return nil, fmt.Errorf("listing sysctls: %w", err)
	}
	return slicesx.Map(entries, fs.DirEntry.Name), nil
}

func (hostSysctls) readFile(name string) ([]byte, error) {
	return statefile.Read(name, statefile.ReadTimeout)
}

func (hostSysctls) replace(name string, data []byte) error { return statefile.Replace(name, data) }

func (hostSysctls) remove(name string) error { return statefile.Remove(name) }

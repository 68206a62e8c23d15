package director

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// lastConfig holds the running configuration, and the previous one for a rollback. A director saves both in one file,
// for the director that replaces it after a crash. It saves the secrets in Options.Memory. Older versions read only the
// first two parts of the file:
//
//   - the name and size of each text of the running configuration, as a line of JSON
//   - these texts
//   - the rollback, with the name and size of each text of the previous configuration, as a line of JSON
//   - these texts
type lastConfig struct {
	running []config.Text // nil if unknown
	host    config.HostValues
	rollback
}

type textHeader struct {
	Name string `json:"name"`
	Size int    `json:"size"`
}

type rollbackHeader struct {
	rollback
	Host     config.HostValues `json:"host"`
	Previous []textHeader      `json:"previous"`
}

func (l lastConfig) encode() ([]byte, error) {
	running, previous := headersOf(l.running), rollbackHeader{l.rollback, l.host, headersOf(l.previous)}
	// All times have the same length, so that a rollback fits into the file that it replaces.
	previous.Until, previous.RolledBack = l.Until.UTC().Truncate(time.Second), l.RolledBack.UTC().Truncate(time.Second)
	var b bytes.Buffer
	lines := json.NewEncoder(&b)
	err := lines.Encode(running)
	for _, t := range l.running {
		b.WriteString(t.Text)
	}
	err = errors.Join(err, lines.Encode(previous))
	for _, t := range l.previous {
		b.WriteString(t.Text)
	}
	return b.Bytes(), err
}

func headersOf(texts []config.Text) []textHeader {
	headers := make([]textHeader, len(texts))
	for i, t := range texts {
		headers[i] = textHeader{t.Name, len(t.Text)}
	}
	return headers
}

// readLastConfig reads what save wrote. A missing file is no error.
func readLastConfig(path string) (l lastConfig, err error) {
	data, err := statefile.Read(path, statefile.ReadBound)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return l, err
	}
	var running []textHeader
	rest, err := cutLine(data, &running)
	if err == nil {
		l.running, rest, err = cutTexts(rest, running)
	}
	if err == nil && len(rest) > 0 { // older versions wrote no more
		var previous rollbackHeader
		if rest, err = cutLine(rest, &previous); err == nil {
			l.rollback, l.host = previous.rollback, previous.Host
			l.previous, _, err = cutTexts(rest, previous.Previous)
		}
	}
	if err != nil {
		return lastConfig{}, &statefile.Damaged{Path: path, Err: err}
	}
	return l, nil
}

func cutLine[T any](data []byte, v *T) (rest []byte, err error) {
	line, rest, _ := bytes.Cut(data, []byte("\n"))
	return rest, json.Unmarshal(line, v)
}

func cutTexts(data []byte, headers []textHeader) (texts []config.Text, rest []byte, err error) {
	for _, h := range headers {
		if h.Size < 0 || h.Size > len(data) {
			return nil, nil, fmt.Errorf("it ends within %s", h.Name)
		}
		texts = append(texts, config.Text{Name: h.Name, Text: string(data[:h.Size])})
		data = data[h.Size:]
	}
	return texts, data, nil
}

// save replaces the file. If the disk is full, it overwrites the file in place instead. A rollback or a
// confirmation always fits there, but a new configuration may not. Then the file keeps the
// configuration from before the change, marked as rolled back, and save returns an error.
func (l lastConfig) save(path string) error {
	data, err := l.encode()
	if err != nil {
		return err
	}
	if err = statefile.Replace(path, data); err == nil || statefile.Overwrite(path, data) == nil {
		return nil
	}
	if saved, e := readLastConfig(path); e == nil && saved.running != nil {
		data, e = lastConfig{saved.running, saved.host, rollback{RolledBack: time.Now()}}.encode()
		err = errors.Join(err, e, statefile.Overwrite(path, data))
	}
	return fmt.Errorf("if the director crashes now, an earlier configuration returns: %w", err)
}

func (d *Director) lastConfigPath() string { return filepath.Join(d.RunDir, "in-force") }

// Versions up to 0.2.0 kept the previous configuration in further files. They are read after an
// upgrade, and removed as soon as the file "in-force" contains everything.
const (
	oldRollback = "undo.json"        // until and rolled_back
	oldPrevious = "previous"         // the previous configuration
	oldEarlier  = "in-force.earlier" // the last saved configuration, if the disk was full
	oldStaged   = "previous.staged"  // left by a crash during a reload
)

// loadFirst loads the configuration to start with. After a crash it ignores the files, because an
// operator may be editing them, and loads the configuration that was running.
func (d *Director) loadFirst() (*config.Config, error) {
	last, err := readLastConfig(d.lastConfigPath())
	d.setAsideDamaged("the configuration is read from its files, and an unconfirmed change stays", err)
	d.rollback = last.rollback
	if !d.Restarted {
		if err := d.forgetLastConfig(); err != nil {
			d.Log.Error("cannot remove the saved configuration", "error", err)
		}
		return d.Load(nil, nil)
	}
	d.readOldFiles(&last)
	d.rollback = last.rollback
	if last.running != nil {
		if d.Memory != nil {
			if last.host.Secrets, d.rollback.secrets, err = secret.Load(d.Memory); err != nil {
				d.Log.Warn("reading secrets from their files, because their previous values are lost", "error", err)
			}
		}
		c, err := d.LoadTexts(last.running, last.host)
		if err == nil {
			return c, nil
		}
		d.Log.Warn("the configuration that was running is not valid any more; reading the files", "error", err)
	}
	d.rollback.RolledBack = time.Time{}
	return d.Load(nil, nil)
}

func (d *Director) readOldFiles(last *lastConfig) {
	read := func(name string) []config.Text {
		old, err := readLastConfig(filepath.Join(d.RunDir, name))
		d.setAsideDamaged("an earlier configuration is lost", err)
		return old.running
	}
	if earlier := read(oldEarlier); last.running == nil && earlier != nil {
		last.running, last.rollback = earlier, rollback{RolledBack: time.Now()}
		return
	}
	if previous := read(oldPrevious); previous != nil {
		last.previous = previous
	}
	d.setAsideDamaged("an unconfirmed change stays", statefile.Load(filepath.Join(d.RunDir, oldRollback), &last.rollback))
}

// remember saves the running and the previous configuration for the director that follows a crash.
// Only the holder of the reload turn calls it.
func (d *Director) remember() error {
	last, err := fetch(d.background, d, func() lastConfig { return lastConfig{d.config.Texts, d.config.HostValues, d.rollback} })
	if err == nil {
		err = d.save(last)
		_ = d.do(d.background, func() { d.setUnsaved(err) })
	}
	return err
}

func (d *Director) save(last lastConfig) error {
	err := last.save(d.lastConfigPath())
	if len(last.host.Secrets) == 0 {
		last.secrets = nil // an earlier version can run this configuration, and its hooks would inherit Options.Memory
	}
	if err == nil && d.Memory != nil {
		err = secret.Save(d.Memory, last.host.Secrets, last.secrets)
	}
	if err != nil {
		return err
	}
	return d.removeOldFiles()
}

// setUnsaved makes the status show why the running configuration is not saved. It runs on the loop.
func (d *Director) setUnsaved(err error) {
	if d.unsaved.Record(err) {
		d.Log.Error("cannot save the running configuration; retrying", "error", err)
	}
}

// forgetLastConfig removes the saved configuration when the node starts or stops, because a start
// applies the files.
func (d *Director) forgetLastConfig() error {
	switch {
	case !d.rollback.RolledBack.IsZero():
		d.Log.Warn("the running configuration was older than the files; a start applies the files", "since", d.rollback.RolledBack)
	case !d.rollback.Until.IsZero():
		d.Log.Warn("the last change of the configuration was not confirmed; a start applies the files, so it stays")
	}
	d.rollback = rollback{}
	return errors.Join(statefile.Remove(d.lastConfigPath()), d.removeOldFiles())
}

func (d *Director) removeOldFiles() error {
	remove := func(name string) error { return statefile.Remove(filepath.Join(d.RunDir, name)) }
	return errors.Join(remove(oldRollback), remove(oldPrevious), remove(oldEarlier), remove(oldStaged))
}

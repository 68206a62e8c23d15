package load

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/statefile"
)

// Placed returns another host's files, renamed to the paths that they get in this host's configuration at path.
func Placed(path string, files []config.Text) ([]config.Text, error) {
	main := Main(path)
	if len(files) > 1 && filepath.Base(main) != mainFile {
		return nil, fmt.Errorf("this host reads only %s, and no files of %s", main, dropInFolder)
	}
	placed := make([]config.Text, len(files))
	folder := dropInPath(main)
	for i, f := range files {
		name := filepath.Join(folder, filepath.Base(f.Name))
		placed[i] = config.Text{Name: name, Text: f.Text}
		if i == 0 {
			placed[i].Name = main
		}
	}
	return placed, nil
}

// Unloaded returns an error if a file of the configuration at path has changes that are not loaded, which means that
// its content matches none of the known configurations.
func Unloaded(path string, known ...[]config.Text) error {
	names, listErr := fileNames(path) // after an error, names still has the main file
	loaded := slices.Concat(known...)
	for _, name := range names {
		onDisk := source{name: name}
		readErr := onDisk.read(name)
		if errors.Is(readErr, fs.ErrNotExist) {
			continue
		}
		if readErr != nil {
			return readErr
		}
		if !slices.Contains(loaded, config.Text{Name: name, Text: onDisk.Text}) {
			return fmt.Errorf("%s has changes that are not loaded, and that would be lost", name)
		}
	}
	return listErr
}

// Install replaces the files of the configuration at path, and keeps the previous files as backups, which it adds to
// made. If Install fails, it restores all previous files.
func Install(path string, files []config.Text, made Backups) (err error) {
	names, err := fileNames(path)
	if err != nil {
		return err
	}
	var undo []func() error
	defer func() {
		if err != nil {
			for _, restore := range slices.Backward(undo) {
				err = errors.Join(err, restore())
			}
		}
	}()
	for _, f := range files {
		restore, err := installText(f, made)
		if err != nil {
			return fmt.Errorf("writing %s: %w", f.Name, err)
		}
		undo = append(undo, restore)
	}
	for _, name := range names {
		stays := slices.ContainsFunc(files, func(f config.Text) bool { return f.Name == name })
		if !stays {
			if err := made.backUp(name, os.Rename); err != nil {
				return err
			}
			undo = append(undo, func() error { return os.Rename(name+backupSuffix, name) })
		}
	}
	return nil
}

// The permission bits of users who are neither the owner of a file nor in its group.
const (
	othersRead  fs.FileMode = 0o004
	othersWrite fs.FileMode = 0o002
	othersAll   fs.FileMode = 0o007
)

const groupWrite fs.FileMode = 0o020

// protectCredential removes the access of other users to a file, if its next text has a password or token.
func protectCredential(path, text string) error {
	var next source
	next.Text = text
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !next.hasCredential() {
		return nil
	}
	closedToOthers := info.Mode().Perm() &^ othersAll
	return os.Chmod(path, closedToOthers)
}

// installText replaces one file as a whole, unless the content is unchanged. It preserves the file's owner, group and
// mode, and any symbolic link to the file. Only a file that gets a password or token is closed to other users. It
// returns a function that undoes the replacement.
func installText(t config.Text, made Backups) (undo func() error, err error) {
	realPath, err := filepath.EvalSymlinks(t.Name)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(filepath.Dir(t.Name), 0o755); err != nil {
			return nil, err
		}
		remove := func() error { return os.Remove(t.Name) }
		return remove, statefile.Install(t.Name, []byte(t.Text))
	}
	if err != nil {
		return nil, err
	}

	nothingToUndo := func() error { return nil }
	before, err := os.ReadFile(realPath)
	if err != nil {
		return nothingToUndo, err
	}
	if configText(string(before)) == t.Text {
		return nothingToUndo, nil
	}

	if err := protectCredential(realPath, t.Text); err != nil {
		return nil, err
	}
	if err := made.backUp(realPath, os.Link); err != nil {
		return nil, err
	}
	restore := func() error { return os.Rename(realPath+backupSuffix, realPath) }
	return restore, statefile.Install(realPath, []byte(t.Text))
}

package load

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// backupSuffix is added to the name of a file that Install replaces.
const backupSuffix = ".old"

// Backups has a digest of each backup that Install has made, by its path. Install overwrites only these.
type Backups map[string]string

// backUp makes the backup of a file with os.Link or os.Rename. If a file that Install has not made has the name of the
// backup, backUp first renames that file by appending a number.
func (made Backups) backUp(path string, linkOrRename func(from, to string) error) error {
	backup := path + backupSuffix
	digest := digestOfFile(backup)
	ours := digest != "" && digest == made[backup]
	var err error
	if ours {
		err = os.Remove(backup)
	} else if exists(backup) {
		err = os.Rename(backup, withUnusedNumber(backup))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := linkOrRename(path, backup); err != nil {
		return err
	}
	made[backup] = digestOfFile(backup)
	return nil
}

// withUnusedNumber returns the first of path.1, path.2 and so on that does not exist.
func withUnusedNumber(path string) string {
	for number := 1; ; number++ {
		numbered := fmt.Sprintf("%s.%d", path, number)
		if !exists(numbered) {
			return numbered
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// digestOfFile returns "" if the file cannot be read.
func digestOfFile(path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

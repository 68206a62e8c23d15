package secret

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/fileowner"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxFileSize is the largest size of a file with secrets, in bytes.
const maxFileSize = 64 << 10

// credentialsVariable is the environment variable in which systemd passes the directory with a unit's credentials.
const credentialsVariable = "CREDENTIALS_DIRECTORY"

// credentialsFolder returns the directory with haldir.service's credentials. While the service runs, commands that an
// operator starts can find the directory too.
func credentialsFolder() string {
	return cmp.Or(os.Getenv(credentialsVariable), "/run/credentials/haldir.service")
}

// ReadFile returns the text of a private file, decoded from the encoding that an editor saved it in. If other users can
// read the file, ReadFile returns an error that names the command to correct this. The check is skipped for systemd
// credentials, because systemd protects them.
func ReadFile(path string) (Text, error) { return readFile(path, true) }

// readFile is ReadFile, but checks the owner and the mode of the file only if private is true.
func readFile(path string, private bool) (Text, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe must not block
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	isCredential := filepath.Dir(path) == credentialsFolder()
	if private && !isCredential {
		user, _ := fileowner.Of(info)
		trustedOwner := user == 0 || int(user) == os.Geteuid()
		if !trustedOwner {
			return "", fmt.Errorf("%s belongs to another user, so it is not used%s",
				path, phrase.Remedyf("chown root %s", path))
		}
		const groupAndOthers = 0o077
		if info.Mode().Perm()&groupAndOthers != 0 {
			return "", fmt.Errorf("other users can access %s, so it is not used%s",
				path, phrase.Remedyf("chmod 600 %s", path))
		}
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err != nil {
		return "", fmt.Errorf("reading %s: %w", path, err)
	}
	if len(text) > maxFileSize {
		return "", fmt.Errorf("reading %s: the file is too large", path)
	}
	return Text(safetext.Decode(string(text))), nil
}

package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// File passes depending on whether a file exists on this host. It is a switch for operators and scripts.
type File struct {
	// Path is the absolute path of the file. {address} and {port} are replaced by those of the target.
	Path string `json:"path,omitempty"`
	// UpWhen is "absent" (the default) or "present".
	UpWhen string `json:"up_when,omitempty"`
}

// FileStates returns the valid values of File.UpWhen.
func FileStates() []string { return []string{"absent", "present"} }

func (s File) checker() (Checker, error) {
	if !filepath.IsAbs(s.Path) || hasNUL(s.Path) {
		return nil, fmt.Errorf("path %q: not an absolute path", shorten(s.Path))
	}
	if s.UpWhen != "" && !slices.Contains(FileStates(), s.UpWhen) {
		return nil, fmt.Errorf("up_when %q: unknown (allowed: %v)", s.UpWhen, FileStates())
	}
	wantPresent := s.UpWhen == "present"
	return func(_ context.Context, _ time.Time, t Target) Result {
		address := t.Address.Addr().String()
		port := strconv.Itoa(int(t.Address.Port()))
		placeholders := strings.NewReplacer("{address}", address, "{port}", port)
		path := placeholders.Replace(s.Path)

		_, err := os.Stat(path)
		present := err == nil
		if !present && !errors.Is(err, fs.ErrNotExist) {
			return cannotCheck(err)
		}
		r := failure(ReasonAbsent, path)
		if present {
			r.Reason = ReasonPresent
		}
		if present == wantPresent {
			r.Outcome = Pass
		}
		return r
	}, nil
}

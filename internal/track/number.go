package track

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// ReasonNumber is the reason of a check whose Detail is the number in the file.
const ReasonNumber healthcheck.Reason = "number"

// Number reads an integer from -254 to 254 from a file. An empty or missing file counts as 0.
// Any other content is inconclusive, so the previous number stays valid.
type Number struct {
	Path string `json:"path"` // absolute
}

// numberLimit is the maximum size of the file.
const numberLimit = 64

func (n Number) checker(*Servers) (healthcheck.Checker, error) {
	if !filepath.IsAbs(n.Path) || strings.ContainsRune(n.Path, 0) {
		return nil, fmt.Errorf("path %q: not an absolute path", n.Path)
	}
	return func(context.Context, time.Time, healthcheck.Target) healthcheck.Result {
		text, err := readSmall(n.Path, numberLimit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return inconclusive(err)
		}
		value, err := ParseNumber(text)
		if err != nil {
			return inconclusive(fmt.Errorf("%s: %w", n.Path, err))
		}
		return healthcheck.Result{
			Outcome: healthcheck.Pass,
			Reason:  ReasonNumber,
			Detail:  strconv.Itoa(value),
		}
	}, nil
}

// ParseNumber parses the content of a file. An empty text is 0.
func ParseNumber(text string) (int, error) {
	text = strings.TrimSpace(safetext.Decode(text))
	if text == "" {
		return 0, nil
	}
	value, err := strconv.Atoi(text)
	if err != nil || value < -MaxWeight || value > MaxWeight {
		return 0, fmt.Errorf("%.20q is not a number from %d to %d", text, -MaxWeight, MaxWeight)
	}
	return value, nil
}

// readSmall reads a regular file of at most limit bytes. Other files, such as pipes, could
// block the reader.
func readSmall(path string, limit int64) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s: not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, limit+1)) // the extra byte reveals a file that is too long
	if err != nil {
		return string(text), err
	}
	if int64(len(text)) > limit {
		return string(text), fmt.Errorf("%s: too long for a number", path)
	}
	return string(text), nil
}

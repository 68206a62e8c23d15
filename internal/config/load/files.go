package load

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// dropInFolder lies next to mainFile. Its files are read after mainFile, in the order of their names.
const (
	mainFile     = "haldir.toml"
	dropInFolder = "conf.d"
)

// maxFileSize is enough for some 100,000 real servers.
const maxFileSize = 16 << 20

// Main returns the first file of the configuration at path. Paths with the same first file
// name the same configuration.
func Main(path string) string {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return filepath.Join(path, mainFile)
	}
	return path
}

// dropInPath returns the path of dropInFolder next to the main file.
func dropInPath(main string) string { return filepath.Join(filepath.Dir(main), dropInFolder) }

// CandidatePath returns the path that a file will have as a part of the configuration at path. The argument name must
// refer to the main file or to a file in dropInFolder.
func CandidatePath(path, name string) (string, error) {
	main := Main(path)
	at := name
	if !filepath.IsAbs(at) {
		at = filepath.Join(filepath.Dir(main), at)
	}
	inFolder := filepath.Base(main) == mainFile && filepath.Dir(at) == dropInPath(main)
	hidden := strings.HasPrefix(filepath.Base(at), ".")
	isDropIn := inFolder && strings.HasSuffix(at, ".toml") && !hidden
	if at != main && !isDropIn {
		return "", fmt.Errorf("%s is not read with %s (allowed: %s, %s/NAME.toml)",
			name, main, filepath.Base(main), dropInFolder)
	}
	return at, nil
}

// readSources reads the configuration at path, which is a file or a directory that contains mainFile.
func readSources(path string, opt Options) ([]*source, error) {
	names, listErr := fileNames(path) // an error becomes the last source, and is reported with the other findings
	if opt.As != "" && !slices.Contains(names, opt.As) {
		names = append(names, opt.As)
		slices.Sort(names[1:]) // the main file stays first
	}
	sources := make([]*source, len(names))
	for i, name := range names {
		src := &source{name: name, rank: i}
		from := name
		if name == opt.As {
			from = opt.Candidate
		}
		src.readErr = src.read(from)
		if i == 0 && src.readErr != nil {
			return nil, fmt.Errorf("reading the configuration: %w", src.readErr)
		}
		sources[i] = src
	}
	if listErr != nil {
		sources = append(sources, &source{
			name:    dropInPath(names[0]),
			rank:    len(sources),
			readErr: listErr,
		})
	}
	return sources, nil
}

// DropIns lists the files in dropInFolder that are part of the configuration at path.
func DropIns(path string) ([]string, error) {
	names, err := fileNames(path)
	return names[1:], err
}

// fileNames lists the files of the configuration at path in the order of reading. If it returns an
// error, the list lacks the files in dropInFolder.
func fileNames(path string) ([]string, error) {
	main := Main(path)
	names := []string{main}
	if filepath.Base(main) != mainFile {
		return names, nil
	}
	dropIns, err := inDropInFolder(main)
	isTOML := func(name string) bool { return strings.HasSuffix(name, ".toml") }
	names = append(names, slicesx.Filter(dropIns, isTOML)...)
	return names, err
}

// inDropInFolder lists the files in dropInFolder next to main, sorted. It omits hidden files,
// which belong to editors and package managers.
func inDropInFolder(main string) (names []string, err error) {
	folder := dropInPath(main)
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries { // after an error, these are the entries that could be read
		if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") {
			names = append(names, filepath.Join(folder, e.Name()))
		}
	}
	return names, err
}

// warnWorldWritable warns of files and their directories that all users can change, because a configuration can run
// programs as root.
func warnWorldWritable(sources []*source) (warnings config.Diagnostics) {
	warn := func(name string, rank int, mode fs.FileMode) {
		if mode&othersWrite == 0 {
			return
		}
		warnings = append(warnings, config.Diagnostic{
			File:    name,
			Rank:    rank,
			Message: fmt.Sprintf("all users of this host can change it, and so run programs as root: its mode is %04o", mode),
			Legal:   fmt.Sprintf("mode %04o", mode&^(groupWrite|othersWrite)),
		})
	}
	seen := make(map[string]bool)
	for _, src := range sources {
		if !src.mode.IsRegular() {
			continue
		}
		warn(src.name, src.rank, src.mode.Perm())

		folder := filepath.Dir(src.name)
		if seen[folder] {
			continue
		}
		seen[folder] = true
		info, err := os.Stat(folder)
		if err == nil && info.Mode()&fs.ModeSticky == 0 { // in a sticky directory, only a file's owner can replace it
			warn(folder, src.rank, info.Mode().Perm())
		}
	}
	return warnings
}

// read sets the text and the mode of s from the file at the path from.
func (s *source) read(from string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	var text strings.Builder
	if info, err := f.Stat(); err == nil {
		s.mode = info.Mode()
		size := min(info.Size(), maxFileSize)
		text.Grow(int(size))
	}
	limited := io.LimitReader(f, maxFileSize+1) // the extra byte reveals a file that is too large
	if _, err := io.Copy(&text, limited); err != nil {
		return err
	}
	if text.Len() > maxFileSize {
		return fmt.Errorf("%s is larger than %d MiB", s.name, maxFileSize>>20)
	}
	s.Text = configText(text.String())
	return nil
}

// configText returns the text of a config file. TOML has no use for a lone carriage return, so it can only end a line.
func configText(file string) string { return safetext.Newlines(safetext.Decode(file)) }

// parseSource parses one file. If that fails, it reports why and returns nil.
func parseSource(src *source, found *collector) *table {
	if err := src.readErr; err != nil {
		if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
			err = pathErr.Err
		}
		found.add(place{src: src}, problem{message: fmt.Sprintf("cannot read this file: %v", err)})
		return nil
	}
	root, err := syntax.Parse(src.Text, schema{})
	if err != nil {
		prob := problem{message: err.Message, legal: err.Legal, suggestion: err.Suggestion}
		found.add(place{src: src, node: err.Node()}, prob)
		return nil
	}
	top := value{src: src, node: root, found: found}
	if ok := top.include(); !ok {
		return nil
	}
	return top.table()
}

// Stamp returns a string that changes when any file of the configuration at path is added, removed, replaced or
// written. It does not read the files.
func Stamp(path string) (string, error) {
	names, err := fileNames(path)
	if err != nil {
		return "", fmt.Errorf("checking the files of the configuration: %w", err)
	}
	var stamp strings.Builder
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return "", fmt.Errorf("checking the files of the configuration: %w", err)
		}
		fmt.Fprintf(&stamp, "%q %d %d\n", name, info.Size(), info.ModTime().UnixNano())
	}
	return stamp.String(), nil
}

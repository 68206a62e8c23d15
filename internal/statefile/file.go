package statefile

import (
	"context"
	"reflect"
	"time"

	"github.com/haldir-lb/haldir/internal/problems"
)

// retryInterval is the shortest time between two attempts to write the same value.
const retryInterval = 900 * time.Millisecond

// File is a file that holds one value as JSON. An empty value, such as a map without entries, has no file. One
// goroutine at a time may load or set it. A value must not be changed after it was set.
type File[T any] struct {
	folder *Folder
	entry  entry
	value  T
	known  bool // value is the result of the last Load or Set; false before these, and after Replace
}

// NewFile returns a file in a Folder. While the file cannot be written, the Folder reports a problem of the kind
// unsaved.
func NewFile[T any](folder *Folder, name string, unsaved problems.Kind) *File[T] {
	return &File[T]{folder: folder, entry: entry{name: name, unsaved: unsaved}}
}

// Path returns the path of the file.
func (f *File[T]) Path() string { return f.folder.Path(f.entry.name) }

// Load returns the content of the file. If the file is missing or damaged, it returns the zero value. A damaged file
// is set aside, and reported with the given consequence.
func (f *File[T]) Load(consequence string) T {
	var value T
	err := LoadWithin(f.folder.Timeout(), f.Path(), &value)
	f.folder.SetAsideDamaged(consequence, err)
	f.value, f.known = value, true
	return value
}

// Set writes the value if it differs from the last one. It also repeats a write that has failed, so the owner calls
// it regularly.
func (f *File[T]) Set(value T) {
	same := f.known && sameContent(value, f.value)
	if !same || f.retryDue() {
		f.Replace(value)
		f.value, f.known = value, true
	}
}

// Replace writes the value in any case, and keeps no reference to it afterward. It is for large values that always
// differ.
func (f *File[T]) Replace(value T) {
	var none T
	f.value, f.known = none, false
	if isEmpty(value) {
		f.folder.save(&f.entry, nil)
	} else {
		f.folder.save(&f.entry, value)
	}
}

// sameContent reports whether two values result in the same file.
func sameContent(a, b any) bool {
	bothEmpty := isEmpty(a) && isEmpty(b)
	return bothEmpty || reflect.DeepEqual(a, b)
}

func isEmpty(value any) bool {
	v := reflect.ValueOf(value)
	if v.Kind() == reflect.Map || v.Kind() == reflect.Slice {
		return v.Len() == 0
	}
	return v.IsZero()
}

// retryDue reports whether the last write has failed, no other is pending, and retryInterval has passed.
func (f *File[T]) retryDue() bool {
	f.folder.mu.Lock()
	defer f.folder.mu.Unlock()
	if f.entry.err == nil || f.folder.pending(&f.entry) {
		return false
	}
	return time.Since(f.entry.ended) >= retryInterval
}

// Wait waits until the latest value is written, and returns the error of that write. It returns ErrStuck if ctx ends
// first. Any goroutine may call it.
func (f *File[T]) Wait(ctx context.Context) error {
	written := func() bool { return !f.folder.pending(&f.entry) }
	if err := f.folder.await(ctx, written); err != nil {
		return err
	}
	_, err := f.LastWrite()
	return err
}

// LastWrite returns how long the last write took, and its error. Any goroutine may call it.
func (f *File[T]) LastWrite() (took time.Duration, err error) {
	f.folder.mu.Lock()
	defer f.folder.mu.Unlock()
	return f.entry.took, f.entry.err
}

package statefile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/problems"
)

var unsaved = problems.Kind{Before: "not saved: "}

// newWatchedFolder returns a folder and the list of its writes. Each write first calls before, and fails if that does.
func newWatchedFolder(
	t *testing.T, open func(string, *problems.Set) *Folder, before func() error,
) (f *Folder, writes *[]string) {
	quiet := slog.New(slog.DiscardHandler)
	f = open(t.TempDir(), problems.NewSet(quiet))
	writes = new([]string)
	f.Write = func(path string, value any) error {
		write := fmt.Sprint(filepath.Base(path), " ", value)
		*writes = append(*writes, write)
		if err := before(); err != nil {
			return err
		}
		return saveOrRemove(path, value)
	}
	return f, writes
}

func TestFileIsWrittenOnlyIfItsValueChanges(t *testing.T) {
	folder, writes := newWatchedFolder(t, RunFolder, func() error { return nil })
	f := NewFile[[]int](folder, "a", unsaved)
	f.Set([]int{1})
	f.Set([]int{1})
	next := NewFile[[]int](folder, "a", unsaved)
	if got := next.Load("lost"); !slices.Equal(got, []int{1}) {
		t.Errorf("the next process reads %v, want [1]", got)
	}
	next.Set([]int{1})
	next.Set([]int{})
	next.Set(nil)
	want := []string{"a [1]", "a <nil>"}
	_, err := os.Stat(f.Path())
	if !errors.Is(err, fs.ErrNotExist) || !slices.Equal(*writes, want) {
		t.Errorf("writes %q, and the file: %v; want one write and one removal", *writes, err)
	}
}

func TestFailedWriteIsAProblemUntilItIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("disk full")
		folder, writes := newWatchedFolder(t, StateFolder, func() error { return failure })
		f := NewFile[int](folder, "a", unsaved)
		f.Set(1)
		want := []string{"not saved: disk full"}
		err := f.Wait(t.Context())
		if !errors.Is(err, failure) || !slices.Equal(folder.problems.List(), want) {
			t.Errorf("Wait = %v, and the problems are %q", err, folder.problems.List())
		}
		f.Set(1) // too early
		time.Sleep(time.Second)
		failure = nil
		f.Set(1)
		if err := f.Wait(t.Context()); err != nil {
			t.Errorf("Wait = %v", err)
		}
		if len(*writes) != 2 || folder.problems.List() != nil {
			t.Errorf("after %q the problems are %q; want a second write that ends the problem",
				*writes, folder.problems.List())
		}
	})
}

func TestStuckDiskGetsTheLatestValuesInTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{})
		folder, writes := newWatchedFolder(t, StateFolder, func() error {
			<-disk
			return nil
		})
		a := NewFile[int](folder, "a", unsaved)
		b := NewFile[int](folder, "b", unsaved)
		a.Set(1)
		synctest.Wait()
		b.Set(1)
		a.Set(2)
		b.Set(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.Wait(ctx); !errors.Is(err, ErrStuck) {
			t.Errorf("Wait = %v, want %v", err, ErrStuck)
		}
		close(disk)
		want := []string{"a 1", "a 2", "b 2"}
		err := folder.Wait(t.Context())
		if err != nil || !slices.Equal(*writes, want) {
			t.Errorf("writes %q, %v, want %q", *writes, err, want)
		}
	})
}

func TestDamagedFileIsSetAsideAndReported(t *testing.T) {
	folder, _ := newWatchedFolder(t, RunFolder, nil)
	f := NewFile[int](folder, "a", unsaved)
	if err := Replace(f.Path(), []byte("{")); err != nil {
		t.Fatal(err)
	}
	got := f.Load("the number is lost")
	list := folder.problems.List()
	want := "the file is kept as " + f.Path() + ".damaged: the number is lost"
	if got != 0 || len(list) != 1 || !strings.HasSuffix(list[0], want) {
		t.Errorf("Load = %d, and the problems are %q, want one that ends with %q", got, list, want)
	}
}

func TestStagedFileTakesEffectOnlyAtItsCommit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new folder", "a")
	got := 0
	first, err := Stage(path, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := Load(path, &got); err != nil || got != 0 {
		t.Fatalf("before the commit the file has %d, %v", got, err)
	}
	if err := first.Commit(); err != nil {
		t.Fatal(err)
	}
	second, err := Stage(path, 2)
	if err != nil {
		t.Fatal(err)
	}
	if err := second.Discard(); err != nil {
		t.Fatal(err)
	}
	err = Load(path, &got)
	left, _ := os.ReadDir(filepath.Dir(path))
	if err != nil || got != 1 || len(left) != 1 {
		t.Errorf("the file has %d, %v, and its folder %v; want only the committed value", got, err, left)
	}
}

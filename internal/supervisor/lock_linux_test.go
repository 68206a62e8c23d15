package supervisor

import (
	"errors"
	"testing"
	"time"
)

func TestLockIsVisibleUntilItIsClosed(t *testing.T) {
	dir := t.TempDir()
	expect := func(when string, want bool) {
		t.Helper()
		for range 2 { // Locked must not change the lock
			got, err := Locked(dir, "part")
			if err != nil || got != want {
				t.Errorf("%s: Locked = %v, %v; want %v", when, got, err, want)
			}
		}
	}
	expect("before a process took it", false)
	lock, err := LockAs(dir, "part")
	if err != nil {
		t.Fatal(err)
	}
	expect("taken", true)
	if _, err := LockAs(dir, "part"); !errors.Is(err, ErrLocked) {
		t.Errorf("the second LockAs: %v, want %v", err, ErrLocked)
	}
	other, err := LockAs(dir, "other")
	if err != nil {
		t.Errorf("the lock of another part: %v", err)
	} else if err := other.Close(); err != nil {
		t.Error(err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	expect("closed", false)
	again, err := LockAs(dir, "part")
	if err != nil {
		t.Fatalf("taking it again: %v", err)
	}
	_ = again.Close()
}

func TestWantedIsTheTimeOfTheLastRefusal(t *testing.T) {
	dir := t.TempDir()
	lock, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	killed := time.Now()
	tried, err := Wanted(dir)
	if err != nil || tried.After(killed) {
		t.Errorf("before any attempt: %v, %v", tried, err)
	}
	if _, err := Lock(dir); !errors.Is(err, ErrLocked) {
		t.Fatalf("the second Lock: %v, want %v", err, ErrLocked)
	}
	tried, err = Wanted(dir)
	if err != nil || !tried.After(killed) {
		t.Errorf("an attempt was made after %v, but: %v, %v", killed, tried, err)
	}
}

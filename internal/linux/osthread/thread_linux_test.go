package osthread

import (
	"os"
	"sync"
	"syscall"
	"testing"
)

// Run so many functions in parallel that they would use every existing thread, including the main one.
func TestMainThreadStaysUnchanged(t *testing.T) {
	var all, together sync.WaitGroup
	const many = 100
	together.Add(many)
	threads := make(chan int, many)
	for range many {
		all.Go(func() {
			Do(func() {
				threads <- syscall.Gettid()
				together.Done()
				together.Wait()
			})
		})
	}
	all.Wait()
	close(threads)
	seen := make(map[int]bool)
	for id := range threads {
		if id == os.Getpid() || seen[id] {
			t.Errorf("thread %d is the main one, or was given twice", id)
		}
		seen[id] = true
	}
	if len(seen) != many {
		t.Errorf("%d threads, want %d", len(seen), many)
	}
}

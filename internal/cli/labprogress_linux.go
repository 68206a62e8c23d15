package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// progressWriter passes on whole lines, and keeps a line of progress below them. It is safe for concurrent use.
type progressWriter struct {
	out  io.Writer
	show func(text string) // replaces the line of progress; an empty text clears it

	mu       sync.Mutex
	activity string
	partial  []byte // the beginning of a line
}

func (w *progressWriter) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partial = append(w.partial, text...)
	end := bytes.LastIndexByte(w.partial, '\n') + 1
	w.show("")
	_, err := w.out.Write(w.partial[:end])
	w.partial = w.partial[end:]
	return len(text), err
}

// setActivity changes the text of the line of progress.
func (w *progressWriter) setActivity(activity string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.activity = activity
}

// start shows the activity and the elapsed time, until stop is called.
func (w *progressWriter) start() (stop func()) {
	const redrawEvery = 200 * time.Millisecond
	began := time.Now()
	ctx, cancel := context.WithCancel(context.Background())
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for syncx.Sleep(ctx, redrawEvery) == nil {
			w.mu.Lock()
			w.show(fmt.Sprintf("    [%.1f s] %s", time.Since(began).Seconds(), w.activity))
			w.mu.Unlock()
		}
	})
	return func() {
		cancel()
		drawing.Wait()
		w.show("")
	}
}
